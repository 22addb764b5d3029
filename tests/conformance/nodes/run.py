#!/usr/bin/env -S python3 -B
"""Runs the same pods in any cluster, and compares their observations with those in a real Kubernetes."""

import argparse
import concurrent.futures
import contextlib
import os
import pathlib
import runpy
import shlex
import sys
import time

import api
import journal
import kit
import recordings
from outage import Outage

HERE = pathlib.Path(__file__).parent
# The runner of the API's cases, for its syntax of case names and of known.txt.
API_RUNNER = runpy.run_path(str(HERE.parent / "run.py"))
# Seconds between the starts of slow cases, so that their pods do not all start at once.
STAGGER_SECONDS = 1


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("verb", choices=["check", "record", "list"])
    parser.add_argument("groups", nargs="*", metavar="GROUP", help="a group, or GROUP.CASE; without any, all")
    parser.add_argument("--quick", action="store_true", help="leave out the slow cases, and those that lose a node")
    parser.add_argument(
        "--kubeconfig", default=os.environ.get("KUBECONFIG"), help="of a cluster that can be thrown away"
    )
    parser.add_argument("--known", type=pathlib.Path, help="lines `GROUP[.CASE] reason`: these cases must differ")
    parser.add_argument("--jobs", type=int, help="quick cases at a time: 12 with --quick, and 5 beside the slow ones")
    parser.add_argument("--power-off", type=shlex.split, default="power-off", help="a command; gets the node's name")
    parser.add_argument("--power-on", type=shlex.split, default="power-on", help="a command; gets the node's name")
    parser.add_argument("--verbose", action="store_true", help="print the duration and the observations of each case")
    options = parser.parse_intermixed_args()
    if options.verb != "list" and not options.kubeconfig:
        parser.error("give --kubeconfig, or set KUBECONFIG")
    return options


def load_cases() -> dict[str, kit.Case]:
    cases = {}
    for file in sorted(HERE.glob("cases/*.py")):
        kit.CASES.clear()
        runpy.run_path(str(file))
        cases.update({f"{file.stem}.{case.body.__name__}": case for case in kit.CASES})
    return cases


def play(case: kit.Case, t: kit.Run, verbose: bool) -> list[str]:
    """Runs a case in a namespace of its own. Returns the reason if it stopped early."""
    began = api.now()
    try:
        t.api.expect_success("POST", "/api/v1/namespaces", {"metadata": {"name": t.ns}})
        api.wait("the default service account", lambda: t.get("serviceaccounts", "default"))
        case.body(t)
        return []
    except Exception as error:  # The other cases go on after any behaviour of a cluster.
        last_notes = f"; last notes: {t.texts()[-6:]}" if t.texts() else ""
        return [f"stopped: {type(error).__name__}: {str(error).strip()}{last_notes}"]
    finally:
        if verbose:
            print(f"{t.name} ({api.now() - began:.0f} s): {recordings.encode(t.observations)}\n", end="", flush=True)
        if t.outage:
            t.outage.leave(t.name)
        with contextlib.suppress(OSError, ValueError):
            t.api.request("DELETE", f"/api/v1/namespaces/{t.ns}")


def play_all(cases: dict[str, kit.Case], options: argparse.Namespace) -> dict[str, tuple[api.Json, list[str]]]:
    """Returns the observations of each case, and the reason if it stopped early."""
    outages: dict[str | None, Outage] = {}
    for node in {case.lost_node for case in cases.values() if case.lost_node}:
        names = [name for name, case in cases.items() if case.lost_node == node]
        outages[node] = Outage(node, names, options.power_off, options.power_on)
    with (
        api.connect(options.kubeconfig) as cluster,
        journal.follow(cluster) as notes,
        concurrent.futures.ThreadPoolExecutor(len(cases)) as slow_pool,
        concurrent.futures.ThreadPoolExecutor(options.jobs or (12 if options.quick else 5)) as quick_pool,
    ):
        runs = {name: kit.Run(name, cluster, notes, outages.get(case.lost_node)) for name, case in cases.items()}
        futures = {}
        # The longest cases start first.
        for name, case in sorted(cases.items(), key=lambda item: (not item[1].lost_node, not item[1].slow)):
            futures[name] = (slow_pool if case.slow else quick_pool).submit(play, case, runs[name], options.verbose)
            if case.slow:
                time.sleep(STAGGER_SECONDS)
        return {name: (runs[name].observations, futures[name].result()) for name in cases}


def main() -> int:
    options = parse_options()
    cases = load_cases()
    answers = recordings.load()
    names = API_RUNNER["select"](cases, options.groups) if options.groups else list(cases)
    selected = {name: cases[name] for name in names if not (options.quick and cases[name].slow)}
    if not selected:
        sys.exit("all of these cases are slow: leave out --quick")
    if options.verb == "list":
        for name, case in selected.items():
            print(name, *["slow"] * case.slow, *[f"loses {case.lost_node}"] * bool(case.lost_node), sep="\t")
        return 0

    known = API_RUNNER["load_known"](cases, options.known) if options.known else []
    good = 0
    failed = False
    for name, (observations, trouble) in play_all(selected, options).items():
        if options.verb == "record":
            trouble += recordings.out_of_range(observations)
            if not trouble:
                answers[name] = recordings.encode(observations)
        elif name in answers:
            trouble = [*recordings.differences(answers[name], observations), *trouble]
        else:
            trouble = ["no recorded answer"]
        good += not trouble
        if bool(trouble) != (name in known):
            failed = True
            print(name, *trouble or ["agrees: take it off the list of known differences"], sep="\n    ")

    if options.verb == "record":
        for group in {name.split(".")[0] for name in selected}:
            members = API_RUNNER["select"](cases, [group])
            recordings.save(group, {name: answers[name] for name in members if name in answers})
    print(f"{good} of {len(selected)} cases {'agree' if options.verb == 'check' else 'recorded'}")
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
