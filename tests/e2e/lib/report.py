"""Names the tests, and prints their results."""

import collections
import pathlib
import re
import shlex


def short_name(nodeid):
    """Turns `clients/test_watch.py::test_order@group` into `watch.order`."""
    path, _, function = re.sub(r"@[^\]]*$", "", nodeid).partition("::")
    return f"{pathlib.Path(path).stem.removeprefix('test_')}.{function.removeprefix('test_')}"


def case_name(nodeid):
    """Returns the short name without the seed that stall.py adds to each round."""
    return re.sub(r"\[seed\d+\]$|(?<=\[)seed\d+-|-seed\d+(?=\]$)", "", short_name(nodeid))


def command_for(config, program, name, *options):
    """Returns the command line with which run.py or stall.py runs only this test, with the options of the present run."""
    given = config.option
    values = {"bin": given.bin if given.bin != "build" else None, "san-bin": given.san_bin, "records": given.records, "hostile": given.hostile}
    same = [f"--{option}={value}" for option, value in values.items() if value is not None] + (["--full"] if given.full else [])
    return shlex.join(["python3", f"tests/e2e/{program}", "--jobs=1", *same, *options, name])


def reason_of(skip):
    return skip.longrepr[2].removeprefix("Skipped: ")


class Report:
    """Prints a line for each test, and ends with the commands for failed tests, the skips and the totals in the form that tests/tools/steps reads."""

    def __init__(self, config):
        self.config = config
        self.phases = {}
        self.commands = []

    def write(self, line):
        terminal = self.config.pluginmanager.get_plugin("terminalreporter")
        terminal.write_line(line)
        terminal.flush()

    def pytest_collection_finish(self, session):
        if self.config.option.collectonly:
            for item in session.items:
                claim = (item.function.__doc__ or "").strip().split("\n")[0]
                print(f"{short_name(item.nodeid)}: {claim}")

    def pytest_report_teststatus(self, report):
        """Turns off pytest's progress dots. Tests that stall.py leaves out get a category of their own, because they are no skips."""
        if report.skipped and self.config.pluginmanager.has_plugin("stalling"):
            return "left out", "", ""
        if report.when != "call":
            return ("error", "", "ERROR") if report.failed else None
        return report.outcome, "", "" if report.passed else report.outcome.upper()

    def pytest_runtest_logreport(self, report):
        self.phases.setdefault(report.nodeid, []).append(report)
        if report.when != "teardown":
            return
        phases = self.phases.pop(report.nodeid)
        outcome = next((phase.outcome for phase in phases if not phase.passed), "passed")
        details = dict(report.user_properties)
        if outcome == "failed":
            self.commands.append(details["command"])
        if outcome != "skipped" or not self.config.pluginmanager.has_plugin("stalling"):
            duration = sum(phase.duration for phase in phases)
            notes = f" [{details['notes']}]" if details.get("notes") else ""
            self.write(f"{outcome:7} {duration:5.1f} s, CPU {details.get('cpu', 0):4.1f} s  {short_name(report.nodeid)}{notes}")

    def pytest_terminal_summary(self, terminalreporter):
        passed, failed, errors, skipped, left_out = (terminalreporter.stats.get(key, []) for key in ("passed", "failed", "error", "skipped", "left out"))
        for command in self.commands:
            self.write(f"To repeat it, run: {command}")
        for report in skipped:
            self.write(f"SKIPPED {short_name(report.nodeid)}: {reason_of(report)}")
        for reason, count in collections.Counter(map(reason_of, left_out)).items():
            self.write(f"left out {count}: {reason}")
        if passed or failed or errors or skipped:
            self.write(f"{len(passed)} passed, {len(failed) + len(errors)} failed, {len(skipped)} skipped")
