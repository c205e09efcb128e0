"""Tests alerts and dashboard with the labels of the PodMonitors. Reads the rendered chart from standard input.

  alerts          runs the cases of alerts.yaml
  dashboard       runs each query of the dashboard
  scrape-config   prints how a Prometheus has to scrape the coordinators to get these labels
"""

import json
import subprocess
import sys
import tempfile
from pathlib import Path

import alerts
import dashboard
import pod_monitors
import yaml


def promtool(groups: list[dict], tests: list[dict]) -> int:
    tests = [test | {"interval": "1m"} for test in tests]
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "rules").write_text(json.dumps({"groups": groups}))
        Path(folder, "tests").write_text(json.dumps({"rule_files": ["rules"], "tests": tests}))
        return subprocess.call(["promtool", "test", "rules", "tests"], cwd=folder)


def main() -> None:
    objects = [one for one in yaml.safe_load_all(sys.stdin) if one]
    named = {(one["kind"], one["metadata"]["name"]): one for one in objects}
    monitors = pod_monitors.by_name(objects)
    match sys.argv[1:]:
        case ["alerts"]:
            groups = named["PrometheusRule", "neap"]["spec"]["groups"]
            sys.exit(promtool(groups, list(alerts.tests(groups, monitors))))
        case ["dashboard"]:
            content = json.loads(named["ConfigMap", "neap-dashboard"]["data"]["neap.json"])
            sys.exit(promtool([], [dashboard.test(content, monitors["neap-coordinator"])]))
        case ["scrape-config"]:
            print(json.dumps(monitors["neap-coordinator"].scrape_config()))
        case _:
            sys.exit(__doc__)


main()
