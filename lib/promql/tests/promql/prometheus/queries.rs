//! Random queries that use every supported function and operator.
//!
//! Two correct programs may round differently. So a query never turns a difference in the last digit into a large one.

use fastrand::Rng;

const COMPARISONS: [&str; 6] = ["==", "!=", "<", "<=", ">", ">="];

/// What the values of an expression must be like.
#[derive(Clone, Copy, PartialEq)]
enum Values {
    Any,
    /// Never NaN or infinite. For one such value, `stddev` is 0 in Prometheus 2 and NaN in 3.
    Finite,
    /// Free of rounding, for `%` and for comparisons that may be ties.
    Exact,
    /// Not negative and not a difference, for divisors. Otherwise rounding decides whether they are 0.
    Positive,
}

/// The labels of the result. Both sides of an operator get the same, so that they match.
#[derive(Clone, Copy)]
enum Labels {
    All,
    By(&'static str),
}

pub(crate) fn generate(random: &mut Rng) -> String {
    let mut generator = Generator(random);
    if generator.one_in(50) {
        return generator.scalar();
    }
    let labels = if generator.one_in(4) {
        Labels::All
    } else {
        generator.grouping()
    };
    let depth = generator.0.u8(..4);
    generator.vector(depth, labels, Values::Any)
}

struct Generator<'a>(&'a mut Rng);

impl Generator<'_> {
    fn one_in(&mut self, count: u8) -> bool {
        self.0.u8(..count) == 0
    }

    fn pick(&mut self, choices: &[&'static str]) -> &'static str {
        choices[self.0.usize(..choices.len())]
    }

    fn grouping(&mut self) -> Labels {
        Labels::By(self.pick(&[
            "",
            "",
            "pod",
            "kind",
            "namespace",
            "pod, namespace",
            "kind, pod",
            "absent",
        ]))
    }

    fn level(&mut self) -> &'static str {
        if self.one_in(10) {
            self.pick(&["-1", "0", "1", "1.5", "NaN"])
        } else {
            // With a round level, rounding would choose between the ends of an empty bucket.
            self.pick(&["0.10007", "0.50021", "0.90001", "0.99013"])
        }
    }

    fn scalar(&mut self) -> String {
        let mut text = self.pick(&["1", "-2", "0x10", "2.5e1"]).to_owned();
        for _ in 0..self.0.u8(1..4) {
            text += self.pick(&[
                " + 3",
                " - 0.5",
                " * -2",
                " / 4",
                " % 5",
                " ^ 2",
                " > bool 2",
            ]);
        }
        text
    }

    fn vector(&mut self, depth: u8, labels: Labels, values: Values) -> String {
        let Some(depth) = depth.checked_sub(1) else {
            return self.leaf(labels, values);
        };
        let comparison = self.pick(&COMPARISONS);
        let modifier = self.pick(&["", "", " bool"]);
        let operand = |this: &mut Self, values| format!("({})", this.vector(depth, labels, values));
        match (self.0.u8(..12), labels) {
            (0, _) => format!("{} or {}", operand(self, values), operand(self, values)),
            (1, Labels::By("")) => format!(
                "{} or vector({})",
                operand(self, values),
                self.pick(&["0", "1 + 2"])
            ),
            (2, _) => {
                let (function, limits) = [
                    ("clamp", "1, 4"),
                    ("clamp", "0.5, 20"),
                    ("clamp", "2, 1"),
                    ("clamp_min", "1"),
                    ("clamp_max", "3"),
                ][self.0.usize(..5)];
                format!("{function}({}, {limits})", operand(self, values))
            }
            (3, _) => format!(
                "{} {comparison}{modifier} {}",
                operand(self, Values::Exact),
                operand(self, Values::Exact)
            ),
            (4, _) if self.one_in(2) => {
                format!("2 {comparison}{modifier} {}", operand(self, Values::Exact))
            }
            (4, _) => format!(
                "{} {}{modifier} 1.23457",
                operand(self, values),
                self.pick(&["<", ">", ">="])
            ),
            (5 | 6, Labels::By(by)) => {
                let inner = if self.one_in(2) {
                    Labels::All
                } else {
                    self.grouping()
                };
                self.aggregation(by, values, |this, values| this.vector(depth, inner, values))
            }
            (7 | 8, _) if values == Values::Any => match self.0.u8(..5) {
                0 => format!(
                    "{} % {}",
                    operand(self, Values::Exact),
                    self.pick(&["3", "-0.75"])
                ),
                1 => format!(
                    "{} ^ {}",
                    operand(self, Values::Positive),
                    self.pick(&["2", "0.5", "-1"])
                ),
                2 => format!("10 / {}", operand(self, Values::Positive)),
                _ => format!(
                    "{} / {}",
                    operand(self, Values::Positive),
                    operand(self, Values::Positive)
                ),
            },
            (9, _) if values != Values::Positive => match self.0.u8(..3) {
                0 => format!("-{}", operand(self, values)),
                1 => format!("7 - {} * 2", operand(self, values)),
                _ => format!("{} - {}", operand(self, values), operand(self, values)),
            },
            (10, _) if values != Values::Exact => format!(
                "{} * {}",
                operand(self, values),
                operand(self, Values::Positive)
            ),
            _ => format!("{} + {}", operand(self, values), operand(self, values)),
        }
    }

    fn aggregation(
        &mut self,
        by: &str,
        values: Values,
        operand: impl FnOnce(&mut Self, Values) -> String,
    ) -> String {
        let names = [
            "sum", "sum", "min", "max", "count", "group", "avg", "quantile", "stddev", "stdvar",
        ];
        let name = self.pick(match values {
            Values::Exact => &names[..6],
            Values::Positive => &names[..7],
            Values::Finite | Values::Any => &names,
        });
        let level = match (name, values) {
            ("quantile", Values::Any) => format!("{}, ", self.level()),
            ("quantile", _) => "0.75, ".to_owned(),
            _ => String::new(),
        };
        let operand = operand(
            self,
            if name.starts_with("std") {
                Values::Finite
            } else {
                values
            },
        );
        match by {
            "" => format!("{name}({level}{operand})"),
            _ if self.one_in(2) => format!("{name} by ({by}) ({level}{operand})"),
            _ => format!("{name}({level}{operand}) by ({by})"),
        }
    }

    fn leaf(&mut self, labels: Labels, values: Values) -> String {
        if values == Values::Any && self.one_in(5) {
            return self.histogram(labels);
        }
        match labels {
            Labels::All => self.series(values),
            Labels::By(by) => self.aggregation(by, values, Self::series),
        }
    }

    fn histogram(&mut self, labels: Labels) -> String {
        let selector = if self.one_in(10) {
            self.pick(&[
                r#"latency_bucket{le!="+Inf"}"#,
                r#"latency_bucket{le!="1.0"}"#,
            ])
            .to_owned()
        } else {
            self.selector("latency_bucket")
        };
        let buckets = match self.pick(&["", "rate", "rate", "increase", "irate"]) {
            "" => selector,
            function => format!("{function}({selector}[{}])", self.window()),
        };
        let buckets = match labels {
            Labels::All => buckets,
            Labels::By(by) => format!("sum by (le, {by}) ({buckets})"),
        };
        // At level 1, rounding decides whether the last bucket is empty. Prometheus 3 ignores such differences.
        let level = self.level();
        format!(
            "histogram_quantile({}, {buckets})",
            if level == "1" { "0.99991" } else { level }
        )
    }

    fn series(&mut self, values: Values) -> String {
        if values != Values::Exact && self.one_in(3) {
            let function = self.pick(&["rate", "rate", "irate", "increase"]);
            return format!(
                "{function}({}[{}])",
                self.selector("requests_total"),
                self.window()
            );
        }
        let metrics = ["llm:waiting", "balance", "ratio"];
        let metric = self.pick(match values {
            Values::Positive => &metrics[..1],
            Values::Finite | Values::Exact => &metrics[..2],
            Values::Any => &metrics,
        });
        let selector = if values != Values::Positive && self.one_in(25) {
            // Only their names tell these apart, which is an error after most functions and operators.
            r#"{__name__=~"llm:waiting|bal.*"}"#.to_owned()
        } else {
            self.selector(metric)
        };
        if self.one_in(2) {
            return selector;
        }
        let names = [
            "sum", "min", "max", "count", "last", "present", "avg", "stddev", "stdvar", "quantile",
        ];
        let name = self.pick(match values {
            Values::Exact => &names[..6],
            Values::Positive => &names[..7],
            Values::Finite => &names[..9],
            Values::Any => &names,
        });
        let level = if name == "quantile" {
            format!("{}, ", self.level())
        } else {
            String::new()
        };
        format!("{name}_over_time({level}{selector}[{}])", self.window())
    }

    fn window(&mut self) -> &'static str {
        self.pick(&[
            "2s", "2500ms", "3s", "5s", "5s", "10s", "10s", "30s", "1m", "10m",
        ])
    }

    fn selector(&mut self, metric: &str) -> String {
        let matchers = [
            r#"kind="a""#,
            r#"kind!="a""#,
            r#"kind=~"a|b""#,
            r#"kind=~'.+'"#,
            r#"kind!~`b\w`"#,
            r#"shard="0""#,
            r#"absent="""#,
            r#"pod=~"web-[0-9]""#,
            r#"pod!="web-1""#,
            r#"namespace="shop""#,
        ];
        match self.0.u8(..8) {
            0 | 1 => format!("{metric}{{{}}}", self.pick(&matchers)),
            2 => format!(
                r#"{{__name__="{metric}", {}, {}}}"#,
                self.pick(&matchers),
                self.pick(&matchers)
            ),
            _ => metric.to_owned(),
        }
    }
}
