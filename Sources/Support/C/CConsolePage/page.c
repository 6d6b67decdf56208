#include "CConsolePage.h"

// Part of C23, and of Swift's clang in every version of C.
#pragma clang diagnostic ignored "-Wc23-extensions"

static const unsigned char index_html[] = {
#embed "../../../Client/Console/Page/index.html"
};
static const unsigned char icon_svg[] = {
#embed "../../../Client/Console/Page/icon.svg"
};
static const unsigned char console_css[] = {
#embed "../../../Client/Console/Page/console.css"
};
static const unsigned char main_js[] = {
#embed "../../../Client/Console/Page/main.js"
};
static const unsigned char server_js[] = {
#embed "../../../Client/Console/Page/server.js"
};
static const unsigned char elements_js[] = {
#embed "../../../Client/Console/Page/elements.js"
};
static const unsigned char text_js[] = {
#embed "../../../Client/Console/Page/text.js"
};
static const unsigned char differences_js[] = {
#embed "../../../Client/Console/Page/differences.js"
};
static const unsigned char keys_js[] = {
#embed "../../../Client/Console/Page/keys.js"
};
static const unsigned char tree_js[] = {
#embed "../../../Client/Console/Page/tree.js"
};
static const unsigned char value_js[] = {
#embed "../../../Client/Console/Page/value.js"
};
static const unsigned char history_js[] = {
#embed "../../../Client/Console/Page/history.js"
};
static const unsigned char search_js[] = {
#embed "../../../Client/Console/Page/search.js"
};
static const unsigned char watch_js[] = {
#embed "../../../Client/Console/Page/watch.js"
};
static const unsigned char members_js[] = {
#embed "../../../Client/Console/Page/members.js"
};
static const unsigned char plots_js[] = {
#embed "../../../Client/Console/Page/plots.js"
};
static const unsigned char leases_js[] = {
#embed "../../../Client/Console/Page/leases.js"
};
static const unsigned char load_js[] = {
#embed "../../../Client/Console/Page/load.js"
};
static const unsigned char users_js[] = {
#embed "../../../Client/Console/Page/users.js"
};
static const unsigned char verdict_js[] = {
#embed "../../../Client/Console/Page/verdict.js"
};
static const unsigned char undo_js[] = {
#embed "../../../Client/Console/Page/undo.js"
};
static const unsigned char editor_js[] = {
#embed "../../../Client/Console/Page/editor.js"
};
static const unsigned char folder_js[] = {
#embed "../../../Client/Console/Page/folder.js"
};
static const unsigned char formats_js[] = {
#embed "../../../Client/Console/Page/formats.js"
};
static const unsigned char report_js[] = {
#embed "../../../Client/Console/Page/report.js"
};
static const unsigned char backup_js[] = {
#embed "../../../Client/Console/Page/backup.js"
};
static const unsigned char settings_js[] = {
#embed "../../../Client/Console/Page/settings.js"
};
static const unsigned char certificates_js[] = {
#embed "../../../Client/Console/Page/certificates.js"
};
static const unsigned char limits_js[] = {
#embed "../../../Client/Console/Page/limits.js"
};
static const unsigned char changes_js[] = {
#embed "../../../Client/Console/Page/changes.js"
};

#define SCRIPT(name) {"/" #name ".js", "text/javascript; charset=utf-8", name##_js, sizeof name##_js}

static const struct martlet_page_file files[] = {
    {"/", "text/html; charset=utf-8", index_html, sizeof index_html},
    {"/icon.svg", "image/svg+xml", icon_svg, sizeof icon_svg},
    {"/console.css", "text/css; charset=utf-8", console_css, sizeof console_css},
    SCRIPT(main),    SCRIPT(server), SCRIPT(elements), SCRIPT(text),  SCRIPT(differences),
    SCRIPT(keys),    SCRIPT(tree),   SCRIPT(value),    SCRIPT(history), SCRIPT(search),
    SCRIPT(watch),   SCRIPT(members), SCRIPT(plots),   SCRIPT(leases), SCRIPT(users),
    SCRIPT(verdict), SCRIPT(undo),   SCRIPT(editor),   SCRIPT(folder), SCRIPT(formats),
    SCRIPT(load),    SCRIPT(report), SCRIPT(backup),   SCRIPT(settings), SCRIPT(certificates),
    SCRIPT(limits),  SCRIPT(changes),
};

const struct martlet_page_file *martlet_page_file(size_t index) {
  return index < sizeof files / sizeof *files ? &files[index] : NULL;
}
