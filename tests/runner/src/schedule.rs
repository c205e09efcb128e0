//! The order of a run. The suites of the gate run side by side, and all others one after the other.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use crate::job::{Job, Settings};
use crate::outcome::Outcome;
use crate::request::{Run, Scope};
use crate::session::{Session, text_of};
use crate::table::Tier;

/// How often the last line of each suite is shown, while its output is held back.
const PROGRESS: Duration = Duration::from_mins(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Waiting,
    Running,
    Ended,
}

struct Schedule<'a> {
    run: &'a Run<'a>,
    states: Vec<State>,
    began: Instant,
}

/// Returns the outcomes in the order in which the suites have ended.
pub(crate) fn run_all(run: &Run<'_>, settings: &Settings<'_>, began: Instant) -> Vec<Outcome> {
    let mut schedule = Schedule {
        run,
        states: vec![State::Waiting; run.jobs.len()],
        began,
    };
    let (sender, receiver) = mpsc::channel();
    let (mut outcomes, mut free_bed) = (Vec::new(), None::<Session>);
    thread::scope(|scope| {
        while schedule.states.iter().any(|state| *state != State::Ended) {
            while let Some(place) = schedule.start_next() {
                let (job, sender) = (&run.jobs[place], sender.clone());
                let (is_live, hands_on) =
                    (schedule.runs_alone(job), hands_bed_on(&run.jobs, place));
                let mut bed = free_bed.take_if(|_| job.suite.bed.is_some());
                scope.spawn(move || {
                    let outcome = job.run(settings, settings.log(place, job), is_live, &mut bed);
                    let outcome = outcome.unwrap_or_else(|error| {
                        Outcome::of_error(job.name(), &format!("{error:#}"))
                    });
                    // A failure may have left the bed in any state.
                    let bed = bed.filter(|_| hands_on && outcome.failed == 0);
                    sender.send((place, outcome, bed)).is_ok()
                });
            }
            let (place, outcome, bed) = match receiver.recv_timeout(PROGRESS) {
                Ok(ended) => ended,
                Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => {
                    schedule.show_progress(settings);
                    continue;
                }
            };
            let job = &run.jobs[place];
            if !schedule.runs_alone(job) {
                print_heading(job);
                print!("{}", text_of(&settings.log(place, job)));
            }
            schedule.states[place] = State::Ended;
            free_bed = bed.or(free_bed.take());
            let ends_the_run = job.suite.essential && outcome.failed > 0;
            outcomes.push(outcome);
            if ends_the_run {
                println!(
                    "\nNo further suite runs, because they need '{}'.",
                    job.name()
                );
                break;
            }
        }
    });
    outcomes
}

/// Suites share a bed in the order of the table, so the last of them may leave it unusable.
fn hands_bed_on(jobs: &[Job<'_>], place: usize) -> bool {
    let this = jobs[place].suite;
    let next = jobs.get(place + 1).map(|job| job.suite);
    next.is_some_and(|next| next.bed == this.bed && next.place > this.place)
}

fn print_heading(job: &Job<'_>) {
    println!("\n=== {}: {}", job.name(), job.suite.about);
}

impl Schedule<'_> {
    fn runs_alone(&self, job: &Job<'_>) -> bool {
        self.run.scope == Scope::Named || job.suite.tier != Tier::Gate || job.suite.essential
    }

    fn waits_for(&self, job: &Job<'_>, earlier: &Job<'_>) -> bool {
        // On two slow cores, a second bed starves both, and their tests miss their deadlines.
        let both_have_beds = job.suite.bed.is_some() && earlier.suite.bed.is_some();
        self.runs_alone(job)
            || self.runs_alone(earlier)
            || both_have_beds
            || job.suite.after.contains(&earlier.suite.name)
    }

    /// Marks the first job that waits for no other as running, and returns its place.
    fn start_next(&mut self) -> Option<usize> {
        let jobs = &self.run.jobs;
        let is_ready = |&place: &usize| {
            let mut earlier = jobs.iter().zip(&self.states).take(place);
            self.states[place] == State::Waiting
                && earlier.all(|(other, state)| {
                    *state == State::Ended || !self.waits_for(&jobs[place], other)
                })
        };
        let place = (0..jobs.len()).find(is_ready)?;
        self.states[place] = State::Running;
        match self.runs_alone(&jobs[place]) {
            true => print_heading(&jobs[place]),
            false => self.say(&format!("{} starts", jobs[place].name())),
        }
        Some(place)
    }

    fn show_progress(&self, settings: &Settings<'_>) {
        for (place, job) in self.run.jobs.iter().enumerate() {
            if self.states[place] == State::Running && !self.runs_alone(job) {
                let log = text_of(&settings.log(place, job));
                let last = log.lines().last().unwrap_or_default();
                self.say(&format!("{} is running: {last:.100}", job.name()));
            }
        }
    }

    fn say(&self, text: &str) {
        let seconds = self.began.elapsed().as_secs();
        println!("[{:2}:{:02}] {text}", seconds / 60, seconds % 60);
    }
}
