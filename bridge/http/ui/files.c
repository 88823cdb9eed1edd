/* The static files of the key browser. The Makefile converts them to C strings. */
#include "bridge/http/ui/ui.h"

#define STYLE_TYPE "text/css; charset=utf-8"
#define SCRIPT_TYPE "text/javascript; charset=utf-8"

/* With Trusted Types and no policy for them, the browser rejects every attempt to turn a string into markup. */
static const char policy[] =
	"default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

static const char index_html[] =
#include "ui_index_html.inc"
	;
static const char page_css[] =
#include "ui_page_css.inc"
	;
static const char icon_svg[] =
#include "ui_icon_svg.inc"
	;
static const char browser_css[] =
#include "ui_browser_css.inc"
	;
static const char api_js[] =
#include "ui_api_js.inc"
	;
static const char dom_js[] =
#include "ui_dom_js.inc"
	;
static const char text_js[] =
#include "ui_text_js.inc"
	;
static const char views_js[] =
#include "ui_views_js.inc"
	;
static const char editor_js[] =
#include "ui_editor_js.inc"
	;
static const char deletion_js[] =
#include "ui_deletion_js.inc"
	;
static const char identity_js[] =
#include "ui_identity_js.inc"
	;
static const char search_js[] =
#include "ui_search_js.inc"
	;
static const char services_js[] =
#include "ui_services_js.inc"
	;
static const char main_js[] =
#include "ui_main_js.inc"
	;

static const struct ui_file {
	const char *path, *type, *text;
} files[] = {
	{"/ui/", "text/html; charset=utf-8", index_html},
	{"/ui/page.css", STYLE_TYPE, page_css},
	{"/ui/icon.svg", "image/svg+xml", icon_svg},
	{"/ui/browser.css", STYLE_TYPE, browser_css},
	{"/ui/api.js", SCRIPT_TYPE, api_js},
	{"/ui/dom.js", SCRIPT_TYPE, dom_js},
	{"/ui/text.js", SCRIPT_TYPE, text_js},
	{"/ui/views.js", SCRIPT_TYPE, views_js},
	{"/ui/editor.js", SCRIPT_TYPE, editor_js},
	{"/ui/deletion.js", SCRIPT_TYPE, deletion_js},
	{"/ui/identity.js", SCRIPT_TYPE, identity_js},
	{"/ui/search.js", SCRIPT_TYPE, search_js},
	{"/ui/services.js", SCRIPT_TYPE, services_js},
	{"/ui/main.js", SCRIPT_TYPE, main_js},
};

static const struct ui_file *find_file(struct bytes path)
{
	for (size_t k = 0; k < sizeof files / sizeof *files; k++)
		if (line_word_is(&path, files[k].path))
			return &files[k];
	return NULL;
}

bool ui_is_file(struct bytes path)
{
	bool is_redirected = line_word_is(&path, "/") || line_word_is(&path, "/ui");
	return is_redirected || (bytes_begin_with(path, bytes_of("/ui/")) && find_file(path) != NULL);
}

void ui_serve_file(struct http_call *call)
{
	const struct ui_file *file = find_file(call->target.path);
	if (call->method != EVHTTP_REQ_GET && call->method != EVHTTP_REQ_HEAD) {
		http_add_header(call, "Allow", "GET, HEAD");
		http_reject(call, (struct http_problem){405, "the files of the key browser can only be read"});
	} else if (file == NULL) {
		http_add_header(call, "Location", "ui/");
		http_reply(call, 301, "text/plain");
	} else {
		http_add_header(call, "Content-Security-Policy", policy);
		http_add_header(call, "Cross-Origin-Opener-Policy", "same-origin");
		http_add_header(call, "Cache-Control", "no-cache");
		/* The file is not copied, because clients without the token could otherwise fill the memory with unread replies. */
		evbuffer_add_reference(http_output(call), file->text, strlen(file->text), NULL, NULL);
		http_reply(call, 200, file->type);
	}
}
