/// The crash reports of Martlet's programs. Libraries must not link this target.
#ifndef MARTLET_CCRASHREPORT_H
#define MARTLET_CCRASHREPORT_H

/// Makes every fatal signal print a report to the standard error, and end the process at once. The report has no data of
/// the process but addresses of code. Call it once, on the main thread, before other threads start.
///
/// The handler takes a part of each thread's stack, so this also raises the default size of that stack to at least 2 MiB.
void martlet_report_crashes(const char *program, const char *version);

#endif
