/* Makes, checks and writes the raft.conf of this host. */
#include "daemon/raftctl/local/conf_file.h"

#include "common/config/scan.h"
#include "daemon/raftctl/local/conf_lock.h"
#include "daemon/raftctl/local/hostfiles.h"
#include "daemon/raftctl/local/previous.h"

#include <string.h>

/* The build turns packaging/raft.conf into this string. */
static char sample[] =
#include "raft_conf.inc"
	;

static bool is_equal(const char *a, const char *b)
{
	return a == NULL || b == NULL ? a == b : strcmp(a, b) == 0;
}

bool conf_has_sample_settings(const char *path)
{
	struct config_mistakes mistakes = {.path = path, .report = ctl_ignore_error};
	struct scan file = {0};
	struct scan wanted = {0};
	bool same = scan_file(&mistakes, &file) == 0 && scan_bytes(&mistakes, sample, strlen(sample), &wanted) == 0 &&
		    file.n_items == wanted.n_items;
	for (size_t k = 0; same && k < file.n_items; k++)
		same = is_equal(file.items[k].section, wanted.items[k].section) && is_equal(file.items[k].key, wanted.items[k].key) &&
		       is_equal(file.items[k].value, wanted.items[k].value);
	scan_fini(&file);
	scan_fini(&wanted);
	return same;
}

int conf_make(const struct previous_setup *previous, struct conf_edit edit, struct file_text *ret)
{
	edit.drop_data = !previous->has_config || previous->has_sample_settings;
	if (previous->has_config)
		return conf_edit_file(previous->config_path, &edit, ret, NULL);
	return conf_edit_text(&(struct file_text){sample, strlen(sample)}, &edit, ret, NULL);
}

static int write_file(const char *path, const struct file_text *text, bool dry_run, struct config *ret)
{
	const struct new_file file = {.path = path,
				      .mode = 0644,
				      .replace = true,
				      .keep_permissions = true,
				      .dry_run = dry_run,
				      .check = host_files_check_config,
				      .arg = ret};
	return file_write(&file, text);
}

int conf_check(const char *path, const struct file_text *text, struct config *ret)
{
	return write_file(path, text, true, ret);
}

int conf_write(const char *path, const struct file_text *text, struct config *ret)
{
	return write_file(path, text, false, ret);
}

/* A user who may not write the file succeeds if it is up to date. */
int conf_update(const struct ctl *ctl, const struct conf_edit *edit, struct config *ret, struct file_text *ret_changes)
{
	const char *path = ctl->options.config_path;
	CLEANUP(file_text_free) struct file_text text = {0};
	CTL_TRY(conf_lock(ctl));
	CTL_TRY(conf_edit_file(path, edit, &text, ret_changes));
	if (ret_changes->len == 0 && edit->cluster_lines == NULL)
		return CTL_OK;
	file_remove_unfinished(path);
	return conf_write(path, &text, ret);
}
