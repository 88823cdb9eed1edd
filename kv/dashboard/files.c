/* The static files of the web page. The Makefile converts them to C strings. */
#include "kv/dashboard/page.h"

static const char index_html[] =
#include "page_index_html.inc"
	;
static const char page_css[] =
#include "page_page_css.inc"
	;
static const char page_js[] =
#include "page_page_js.inc"
	;
static const char icon_svg[] =
#include "page_icon_svg.inc"
	;

#define FILE_OF(bytes) bytes, sizeof(bytes) - 1
const struct metrics_file page_files[] = {
	{"/", "text/html; charset=utf-8", FILE_OF(index_html)},
	{"/page.css", "text/css; charset=utf-8", FILE_OF(page_css)},
	{"/page.js", "text/javascript; charset=utf-8", FILE_OF(page_js)},
	{"/icon.svg", "image/svg+xml", FILE_OF(icon_svg)},
	{NULL, NULL, NULL, 0},
};
