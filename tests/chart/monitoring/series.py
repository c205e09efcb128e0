"""Series as Neap exports them, and as promtool reads them."""

import re
from pathlib import Path

from pod_monitors import Labels


def label_names() -> dict[str, set[str]]:
    """The labels of each series in the reference of metrics."""
    names = {f"{program}_panics_total": {"task"} for program in ("neap", "neap_agent", "neap_interceptor")}
    lines = (Path(__file__).parents[2] / "manual/metric-types.txt").read_text().splitlines()
    for name, kind, *labels in (line.split() for line in lines if not line.startswith("#")):
        if kind == "histogram":
            names[f"{name}_bucket"] = {*labels, "le"}
        else:
            names[f"{name}_total" if kind == "counter" else name] = set(labels)
    return names


LABEL_NAMES = label_names()


def parse(text: str) -> Labels:
    return {"__name__": text.partition("{")[0], **dict(re.findall(r'(\w+)="([^"]*)"', text))}


def parse_exported(text: str) -> Labels:
    labels = parse(text)
    expected = LABEL_NAMES.get(labels["__name__"])
    assert labels.keys() - {"__name__"} == expected, f"{text}: in metric-types.txt its labels are {expected}"
    return labels


def as_input(labels: Labels, values: str) -> dict:
    return {"series": "{" + ",".join(f'{name}="{value}"' for name, value in labels.items()) + "}", "values": values}
