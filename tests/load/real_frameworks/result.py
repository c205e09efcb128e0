"""What a case has found."""

from dataclasses import dataclass, field


@dataclass
class Result:
    name: str
    notes: list[str] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)
    # Values with their units, by name.
    figures: dict[str, str] = field(default_factory=dict)

    def show(self) -> None:
        print(f"FAIL  {self.name}: {'; '.join(self.failures)}" if self.failures else f"ok    {self.name}")
        for note in self.notes:
            print(f"      {note}")
