/* Prints the steps that the operator must take after a change of the credentials. */
#include "daemon/raftctl/local/key_steps.h"

#include "daemon/raftctl/local/hosts.h"

unsigned key_print_spread(const struct key_list *list, unsigned step)
{
	static struct host_list host_list;
	if (list->in_log)
		return step;
	if (!list->is_member_host) {
		printf("%u. Make the bridge read it:\n     systemctl try-reload-or-restart raft-bridge\n", step);
		return step + 1;
	}
	hosts_find(&list->ctl->config, &host_list);
	if (host_list.n > 1 || !host_list.entries[0].here) /* hosts_find lists this host at most once. */
		printf("%u. Copy the file to the other hosts of the members:\n", step++);
	for (const struct host_entry *entry = host_list.entries; entry < host_list.entries + host_list.n; entry++)
		if (!entry->here)
			ctl_print_text(stdout, "     scp -p %s %s:%s\n", list->file_path, hosts_target(entry->host).text,
				       path_folder(list->file_path).text);
	printf("%u. On each host with a member that already runs:\n     systemctl reload 'raft@*'\n", step);
	return step + 1;
}

unsigned key_print_reload_bridges(const struct key_list *list, unsigned step)
{
	printf(list->in_log ? "%u. On every host, also those without a member:\n     raftctl key save && "
			    : "%u. Make the bridges read it, on each host with a member:\n     ",
	       step);
	puts("systemctl try-reload-or-restart raft-bridge");
	return step + 1;
}
