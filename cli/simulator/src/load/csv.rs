//! Parser for loads in CSV files.
//!
//! The first line contains the column names. The first column is `time`: RFC 3339 (`2026-11-01T09:00:00Z`) or seconds
//! from the start. Each further column is a series. A cell is a number or a Kubernetes quantity (`12`, `0.5`, `500m`,
//! `2Gi`). An empty cell, or `error`, means that the source did not answer. Blank lines and lines that start with `#`
//! are ignored.

use std::io::BufRead;

use neap_units::{MilliValue, Quantity, Timestamp};

use super::series::{Column, Load, MAX_POINTS, Point, Series};

/// Maximum length of a line in bytes.
const MAX_LINE_BYTES: usize = 64 << 10;

/// Why a CSV file is invalid. The text names the file, the line and the field.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CsvError {
    /// An invalid cell or line.
    #[error("{file}:{line}: {field}{fault}")]
    Line {
        /// The file.
        file: String,
        /// Number of the line, starting at 1.
        line: usize,
        /// Column name followed by a colon. Empty if the whole line is invalid.
        field: String,
        /// What is wrong and what is allowed.
        fault: String,
    },
    /// The file cannot be read or is invalid as a whole.
    #[error("{file}: {fault}")]
    File {
        /// The file.
        file: String,
        /// What is wrong.
        fault: String,
    },
}

/// Parses a load. `file` is the file name in error texts.
///
/// # Errors
/// Returns the first error.
pub fn parse_csv(file: &str, reader: impl BufRead) -> Result<Load, CsvError> {
    let mut parser = Parser {
        file,
        names: Vec::new(),
        columns: Vec::new(),
        calendar: None,
        last: None,
    };
    let mut reader = reader;
    let mut buffer = Vec::new();
    let mut number = 0;
    loop {
        number += 1;
        buffer.clear();
        let mut limited = std::io::Read::take(&mut reader, MAX_LINE_BYTES as u64 + 1);
        let read = limited.read_until(b'\n', &mut buffer);
        let read = read.map_err(|error| parser.file_fault(format!("cannot be read: {error}")))?;
        if read == 0 {
            break;
        }
        if buffer.len() > MAX_LINE_BYTES {
            return Err(parser.fault(number, "", format!("is longer than {MAX_LINE_BYTES} bytes")));
        }
        let line = std::str::from_utf8(&buffer)
            .map_err(|_| parser.fault(number, "", "is not UTF-8 text"))?
            .trim_start_matches('\u{feff}')
            .trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        if parser.names.is_empty() {
            parser.header(number, line)?;
        } else {
            parser.row(number, line)?;
        }
    }
    parser.finish()
}

struct Parser<'a> {
    file: &'a str,
    names: Vec<String>,
    columns: Vec<Vec<Point>>,
    calendar: Option<bool>,
    last: Option<(usize, Timestamp)>,
}

impl Parser<'_> {
    fn fault(&self, line: usize, field: &str, fault: impl Into<String>) -> CsvError {
        CsvError::Line {
            file: self.file.to_owned(),
            line,
            field: field.to_owned(),
            fault: fault.into(),
        }
    }

    fn file_fault(&self, fault: impl Into<String>) -> CsvError {
        CsvError::File {
            file: self.file.to_owned(),
            fault: fault.into(),
        }
    }

    fn header(&mut self, number: usize, line: &str) -> Result<(), CsvError> {
        let names: Vec<String> = cells(line);
        if !names[0].eq_ignore_ascii_case("time") || names.len() < 2 {
            let fault = format!(
                "the first line must contain the column names, \"time\" and at least one more, as in \"time,value\"; it is {line:?}"
            );
            return Err(self.fault(number, "", fault));
        }
        for (at, name) in names.iter().enumerate() {
            if name.is_empty() || names[..at].contains(name) {
                let fault = "column names must be unique and not empty";
                return Err(self.fault(number, &format!("column {} ({name:?}): ", at + 1), fault));
            }
        }
        self.columns = vec![Vec::new(); names.len() - 1];
        self.names = names;
        Ok(())
    }

    fn row(&mut self, number: usize, line: &str) -> Result<(), CsvError> {
        let mut count = 0;
        let mut at = Timestamp::MIN;
        for (index, cell) in cells(line).iter().enumerate() {
            count = index + 1;
            let Some(name) = self.names.get(index) else {
                continue;
            };
            if index == 0 {
                at = self.time(number, cell)?;
                continue;
            }
            let value = value(cell).map_err(|allowed| {
                self.fault(
                    number,
                    &format!("{name}: "),
                    format!("{cell:?} is not allowed: {allowed}"),
                )
            })?;
            self.columns[index - 1].push(Point { at, value });
        }
        if count != self.names.len() {
            let fault = format!(
                "{count} fields, but the first line has {}",
                self.names.len()
            );
            return Err(self.fault(number, "", fault));
        }
        if self.columns[0].len().saturating_mul(self.columns.len()) > MAX_POINTS {
            return Err(self.fault(
                number,
                "",
                format!("the file has more than {MAX_POINTS} values"),
            ));
        }
        Ok(())
    }

    fn time(&mut self, number: usize, cell: &str) -> Result<Timestamp, CsvError> {
        let invalid = |fault: String| self.fault(number, "time: ", fault);
        let (at, calendar) = match seconds(cell) {
            Some(millis) => (Timestamp::from_millis(millis), false),
            None => match cell.parse::<jiff::Timestamp>() {
                Ok(wall) => (Timestamp::from_millis(wall.as_millisecond()), true),
                Err(_) => {
                    return Err(invalid(format!(
                        "{cell:?} is not allowed: it must be a time like 2026-11-01T09:00:00Z or a number of seconds"
                    )));
                }
            },
        };
        if *self.calendar.get_or_insert(calendar) != calendar {
            let fault =
                format!("{cell:?} is not allowed: times must be either all dates or all seconds");
            return Err(self.fault(number, "time: ", fault));
        }
        if let Some((line, last)) = self.last
            && at <= last
        {
            let fault =
                format!("{cell:?} is not allowed: it must be later than the time on line {line}");
            return Err(self.fault(number, "time: ", fault));
        }
        self.last = Some((number, at));
        Ok(at)
    }

    fn finish(self) -> Result<Load, CsvError> {
        let (file, calendar) = (self.file, self.calendar.unwrap_or(false));
        let columns = self.names.into_iter().skip(1).zip(self.columns);
        let columns: Result<Vec<Column>, CsvError> = columns
            .map(|(name, points)| {
                let series = Series::new(points).map_err(|error| CsvError::File {
                    file: file.to_owned(),
                    fault: error.to_string(),
                })?;
                Ok(Column { name, series })
            })
            .collect();
        let columns = columns?;
        if columns.is_empty() {
            let fault =
                "is empty; the first line must contain the column names, as in \"time,value\"";
            return Err(CsvError::File {
                file: file.to_owned(),
                fault: fault.to_owned(),
            });
        }
        Ok(Load { columns, calendar })
    }
}

/// Splits a line into cells. Cells in quotes may contain commas.
fn cells(line: &str) -> Vec<String> {
    let mut reader = csv::ReaderBuilder::new()
        .has_headers(false)
        .trim(csv::Trim::All)
        .from_reader(line.as_bytes());
    // The line is valid UTF-8 and the only record, so reading it cannot fail.
    let record = reader.records().next().and_then(Result::ok);
    record.map_or_else(
        || vec![String::new()],
        |record| record.iter().map(str::to_owned).collect(),
    )
}

/// Parses seconds with up to three decimals. Returns milliseconds.
fn seconds(cell: &str) -> Option<i64> {
    let digits = cell
        .bytes()
        .all(|byte| byte.is_ascii_digit() || byte == b'.');
    if !digits || cell.is_empty() {
        return None;
    }
    let seconds: f64 = cell.parse().ok()?;
    (seconds < 1e12).then_some((seconds * 1000.0).round() as i64)
}

fn value(cell: &str) -> Result<Option<MilliValue>, String> {
    const ALLOWED: &str = "it must be a number of 0 or more, such as 12, 0.5, 500m or 2Gi, or empty if the source did not answer";
    if cell.is_empty() || cell.eq_ignore_ascii_case("error") {
        return Ok(None);
    }
    // Fast path: nearly all cells are whole numbers.
    if cell.len() <= 15 && cell.bytes().all(|byte| byte.is_ascii_digit()) {
        return cell
            .parse()
            .map(|units| Some(MilliValue::from_units(units)))
            .map_err(|_| ALLOWED.to_owned());
    }
    // Floats with many decimals are rounded as in KEDA.
    if let Ok(number) = cell.parse::<f64>() {
        if number.is_finite() && number >= 0.0 {
            return Ok(Some(MilliValue::from_metric_f64(number)));
        }
        return Err(ALLOWED.to_owned());
    }
    match cell.parse::<Quantity>() {
        Ok(quantity) if !quantity.is_negative() => Ok(Some(quantity.milli())),
        _ => Err(ALLOWED.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Load, CsvError> {
        parse_csv("load.csv", text.as_bytes())
    }

    fn fault(text: &str) -> String {
        parse(text).unwrap_err().to_string()
    }

    #[test]
    fn columns_become_series() {
        let load =
            parse("# a day\ntime, queue ,cpu\n0,5,500m\n\n60.5,,1.5\r\n120,error,2\n").unwrap();
        assert!(!load.calendar);
        let names: Vec<&str> = load
            .columns
            .iter()
            .map(|column| column.name.as_str())
            .collect();
        assert_eq!(names, ["queue", "cpu"]);
        let values = |column: usize| -> Vec<(i64, Option<i64>)> {
            let points = load.columns[column].series.points().iter();
            points
                .map(|p| (p.at.as_millis(), p.value.map(MilliValue::get)))
                .collect()
        };
        assert_eq!(
            values(0),
            [(0, Some(5_000)), (60_500, None), (120_000, None)]
        );
        assert_eq!(
            values(1),
            [
                (0, Some(500)),
                (60_500, Some(1_500)),
                (120_000, Some(2_000))
            ]
        );
    }

    #[test]
    fn quoted_names_may_contain_commas() {
        let load = parse("time,\"rate{job=\"\"a\"\",zone=\"\"b\"\"}\"\n0,1\n1,2\n").unwrap();
        assert_eq!(load.columns[0].name, "rate{job=\"a\",zone=\"b\"}");
    }

    #[test]
    fn times_may_be_dates() {
        let load =
            parse("\u{feff}Time,\"value\"\n2026-11-01T00:00:00Z,1\n2026-11-01T01:01:00+01:00,2\n")
                .unwrap();
        assert!(load.calendar);
        assert_eq!(load.columns[0].name, "value");
        assert_eq!(load.start().as_millis(), 1_793_491_200_000);
        assert_eq!(load.end().since(load.start()).as_secs(), 120);
    }

    #[test]
    fn error_texts_name_file_line_and_field() {
        let cases = [
            ("", "load.csv: is empty"),
            (
                "a,b\n1,2\n",
                "load.csv:1: the first line must contain the column names",
            ),
            (
                "time\n1\n",
                "load.csv:1: the first line must contain the column names",
            ),
            (
                "time,a,a\n",
                "load.csv:1: column 3 (\"a\"): column names must be unique",
            ),
            ("time,a\n", "load.csv: there are no values"),
            (
                "time,a\n0,1\n\n5,1,2\n",
                "load.csv:4: 3 fields, but the first line has 2",
            ),
            (
                "time,a\n0\n",
                "load.csv:2: 1 fields, but the first line has 2",
            ),
            (
                "time,a\nnoon,1\n",
                "load.csv:2: time: \"noon\" is not allowed",
            ),
            ("time,a\n-1,1\n", "load.csv:2: time: \"-1\" is not allowed"),
            (
                "time,a\n5,1\n5,1\n",
                "load.csv:3: time: \"5\" is not allowed: it must be later than the time on line 2",
            ),
            (
                "time,a\n5,1\n2026-11-01T00:00:00Z,1\n",
                "load.csv:3: time: \"2026-11-01T00:00:00Z\" is not allowed: times must be",
            ),
            (
                "time,queue\n0,1\n1,many\n",
                "load.csv:3: queue: \"many\" is not allowed: it must be a number",
            ),
            (
                "time,queue\n0,-4\n",
                "load.csv:2: queue: \"-4\" is not allowed",
            ),
            (
                "time,queue\n0,NaN\n",
                "load.csv:2: queue: \"NaN\" is not allowed",
            ),
        ];
        for (text, start) in cases {
            let fault = fault(text);
            assert!(fault.starts_with(start), "{text:?}: {fault}");
        }
        let fault = parse_csv("x", &b"time,a\n0,\xff\n"[..])
            .unwrap_err()
            .to_string();
        assert_eq!(fault, "x:2: is not UTF-8 text");
        let long = format!("time,a\n0,{}\n", "1".repeat(MAX_LINE_BYTES));
        assert!(
            parse(&long)
                .unwrap_err()
                .to_string()
                .starts_with("load.csv:2: is longer than")
        );
    }
}
