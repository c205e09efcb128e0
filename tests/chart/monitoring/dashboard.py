"""A test for promtool: each query of the dashboard has a result, with the labels that its legend names."""

import re
from collections.abc import Iterator

import series
from pod_monitors import PodMonitor


def inputs(monitor: PodMonitor) -> Iterator[dict]:
    """A leader with one series of each metric. Counters rise, and all labels have the value shop."""
    for name, label_names in series.LABEL_NAMES.items():
        exported = dict.fromkeys(label_names, "shop") | {"__name__": name}
        values = "0+1x5" if name.endswith(("_total", "_bucket")) else "1x5"
        for bucket in [{"le": "1"}, {"le": "+Inf"}] if "le" in label_names else [{}]:
            yield series.as_input(monitor.stored_labels("neap-coordinator-0", exported | bucket), values)


def check(query: dict) -> dict:
    expression = query["expr"].replace("$namespace", "shop").replace("$__rate_interval", "5m")
    legend = re.findall(r"\{\{(\w+)\}\}", query["legendFormat"])
    labels = ",".join(f'{name}="shop"' for name in legend)
    return {
        "expr": f"count by ({','.join(legend)}) (({expression}) > 0)",
        "eval_time": "5m",
        "exp_samples": [{"labels": "{" + labels + "}", "value": 1}],
    }


def test(dashboard: dict, monitor: PodMonitor) -> dict:
    checks = [check(query) for panel in dashboard["panels"] for query in panel.get("targets", [])]
    assert checks, "the dashboard has no queries"
    return {"input_series": list(inputs(monitor)), "promql_expr_test": checks}
