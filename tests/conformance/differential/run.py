#!/usr/bin/env python3
"""Sends the same random writes to kube-apiserver and to Holdfast, and compares the results. ../README.md says more."""

import argparse
import collections
import json
import random
import re
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from compare import Pair
from kit import Client
from steps import next_step
from templates import KINDS

STEPS = 8
LINES = Path(__file__).with_name("known.txt").read_text().splitlines()
KNOWN = [line.split(maxsplit=1) for line in LINES if line and not line.startswith("#")]


def sequence(kind, seed, odd):
    rng = random.Random(seed)
    return lambda live: (next_step(kind, rng, odd, live()) for _ in range(STEPS))


def known_name(kind, difference, details):
    text = f"{kind} {difference} {json.dumps(details)}"
    return next((name for name, pattern in KNOWN if re.search(pattern, text)), None)


def report(pair, difference, members, shrink_seconds):
    seed, kind, steps, details = min(members, key=lambda member: len(json.dumps(member[2])))
    print(f"\n{len(members)} x {difference} ({kind}, seed {seed})")
    if shrink_seconds:
        steps, shorter = pair.shrink(KINDS[kind], steps, difference, shrink_seconds)
        details = shorter or details
        for step in steps:
            print("   ", json.dumps({name: value for name, value in step.items() if value or name == "body"})[:900])
    print("    =>", json.dumps(details)[:500], flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--reference", required=True, metavar="KUBECONFIG")
    parser.add_argument("--holdfast", required=True, metavar="KUBECONFIG")
    parser.add_argument("--seeds", type=int, default=110, help="the number of sequences")
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--odd", type=float, default=0, help="the chance that a value is null, empty or negative")
    parser.add_argument("--shrink", type=float, default=0, metavar="SECONDS", help="for each class of differences")
    options = parser.parse_args()
    pair = Pair([Client(options.reference), Client(options.holdfast)])
    unknown = collections.defaultdict(list)
    known = collections.Counter()
    counted = equal = 0
    for seed in range(options.first, options.first + options.seeds):
        kind = list(KINDS)[seed % len(KINDS)]
        steps, found = pair.run(KINDS[kind], sequence(KINDS[kind], seed, options.odd))
        if any(difference.startswith(("code 500/", "code 0/")) for difference, _ in found):
            continue
        counted += 1
        equal += not found
        for difference, details in found:
            if name := known_name(kind, difference, details):
                known[name] += 1
                print(f"seed {seed}: {name}: {kind} {difference} {json.dumps(details)[:500]}")
            else:
                unknown[difference].append((seed, kind, steps, details))
    print(f"{pair.writes} writes, of which kube-apiserver has refused {pair.refused}")
    print(f"{equal} of {counted} sequences are equal; kube-apiserver has failed in {options.seeds - counted} more")
    print(f"listed differences: {dict(known)}")
    is_meaningful = counted > options.seeds / 2 and pair.refused < pair.writes * 0.75
    for difference, members in sorted(unknown.items(), key=lambda entry: -len(entry[1])):
        report(pair, difference, members, options.shrink)
    for server in pair.servers:
        server.call("DELETE", "/api/v1/namespaces/" + server.namespace)
    return 0 if is_meaningful and not unknown and equal >= counted * 0.95 else 1


if __name__ == "__main__":
    sys.exit(main())
