//! The geometry of a panel, for a page that has its own markup and colors.

use neap_units::Timestamp;

use super::axis;
use super::frame::{LEFT, PLOT_WIDTH, Scale, TimeAxis, format_short};
use super::staircase::{area_under, staircase};
use super::svg::path_data;

/// With this height, a vertical position is also a percentage.
const HEIGHT: f64 = 100.0;

/// A value that holds from a time until the next step. `None` begins a gap.
pub type Step = (Timestamp, Option<f64>);

/// The axes of a panel that can be stretched to any size.
pub struct Panel {
    time: TimeAxis,
    scale: Scale,
    ticks: Vec<f64>,
}

/// A labelled position on an axis.
#[derive(Debug, PartialEq)]
pub struct Tick {
    /// Distance from the left or upper edge.
    pub percent: f64,
    /// The value, or the time in UTC.
    pub label: String,
}

impl Panel {
    /// Returns a panel for counts up to `max`.
    #[must_use]
    pub fn of_counts(start: Timestamp, end: Timestamp, max: f64) -> Self {
        Self::new(start, end, axis::whole_values(max.ceil() as i32, 5))
    }

    /// Returns a low panel for any values up to `max`.
    #[must_use]
    pub fn of_values(start: Timestamp, end: Timestamp, max: f64) -> Self {
        // Labels have two decimals.
        let max = if max > 0.0 {
            max.clamp(0.02, 1e18)
        } else {
            1.0
        };
        Self::new(start, end, axis::values(max, 2))
    }

    fn new(start: Timestamp, end: Timestamp, ticks: Vec<f64>) -> Self {
        Self {
            time: TimeAxis {
                start,
                end,
                calendar: true,
            },
            scale: Scale {
                top: 0.0,
                height: HEIGHT,
                max: ticks[ticks.len() - 1],
            },
            ticks,
        }
    }

    /// Returns the `viewBox` for [`Self::line`] and [`Self::area`].
    #[must_use]
    pub fn view_box() -> String {
        format!("{LEFT} 0 {PLOT_WIDTH} {HEIGHT}")
    }

    /// Returns the path of a step function.
    #[must_use]
    pub fn line(&self, steps: &[Step]) -> String {
        let parts = staircase(steps, &self.time, &self.scale).into_iter();
        parts.map(|part| path_data(&part, false)).collect()
    }

    /// Returns the path around the area between a step function and zero.
    #[must_use]
    pub fn area(&self, steps: &[Step]) -> String {
        let parts = staircase(steps, &self.time, &self.scale).into_iter();
        parts
            .map(|part| path_data(&area_under(part, &self.scale), true))
            .collect()
    }

    /// Returns the distance of a time from the left edge, in percent.
    #[must_use]
    pub fn left(&self, at: Timestamp) -> f64 {
        (self.time.x(at) - LEFT) / PLOT_WIDTH * 100.0
    }

    /// Returns the distance of a value from the upper edge, in percent.
    #[must_use]
    pub fn top(&self, value: f64) -> f64 {
        self.scale.y(value)
    }

    /// Returns the ticks of the vertical axis.
    pub fn value_ticks(&self) -> impl Iterator<Item = Tick> {
        self.ticks.iter().map(|&value| Tick {
            percent: self.top(value),
            label: format_short(value),
        })
    }

    /// Returns the ticks of a time axis that is at least some minutes long.
    pub fn time_ticks(&self) -> impl Iterator<Item = Tick> {
        let (ticks, step) = axis::times(self.time.start.as_millis(), self.time.end.as_millis(), 6);
        let format = match step {
            ..60 => "%H:%M:%S",
            60..21_600 => "%H:%M",
            21_600..86_400 => "%a %Hh",
            _ => "%b %-d",
        };
        ticks.into_iter().map(move |at| {
            let wall = jiff::Timestamp::from_millisecond(at).unwrap_or_default();
            Tick {
                percent: self.left(Timestamp::from_millis(at)),
                label: wall.strftime(format).to_string(),
            }
        })
    }
}
