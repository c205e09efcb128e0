"""Runs "neap up" for one workload.

Its cost for each start of a pod grows with the pods that it has. If all workloads shared one, the mass starts of a low
threshold would delay the readiness of everybody's pods.
"""

import json
import shutil
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path
from threading import Thread

import manifests
from plan import Plan, Workload
from processes import folder_in_memory, start, wait_until_started


class Autoscaler:
    def __init__(self, neap: Path, workload: Workload, plan: Plan, folder: Path, cleanup: ExitStack) -> None:
        self.neap, self.workload, self.folder = neap, workload, folder / workload.name
        self.ready = 0
        manifests.write(workload, plan, folder)
        state = folder_in_memory(cleanup)
        cleanup.callback(shutil.copytree, state, self.folder / "state")
        # The hold is that of a cluster.
        command = [neap, "up", self.folder / "manifests", "--json", "--state", state, "--reversal-hold", "15"]
        self.process = start(command, self.folder / "up.log", cleanup, pipe=True)
        Thread(target=self.record).start()

    def record(self) -> None:
        with (self.folder / "up.jsonl").open("w", buffering=1) as file:
            for line in self.process.stdout:
                report = json.loads(line)
                file.write(json.dumps({"at": time.monotonic()} | report) + "\n")
                if report["type"] == "target":
                    self.ready = report["ready"]

    def wait_for_ready_pods(self, count: int) -> None:
        wait_until_started(lambda: self.ready >= count, self.process, self.folder)

    def explain(self, began: float, changes: int) -> None:
        heading = f"=== second {time.monotonic() - began:.0f}"
        options = [f"--local={self.folder / 'manifests'}", "--changes", str(changes)]
        command = [self.neap, "explain", self.workload.name, *options]
        answer = subprocess.run(command, capture_output=True, text=True, check=False)
        with (self.folder / "explain.txt").open("a") as file:
            file.write(f"{heading}\n{answer.stdout}{answer.stderr}\n")
