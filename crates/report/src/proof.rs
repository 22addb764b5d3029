//! Draws the operations that prove a register history invalid. They are spaced evenly in their order, and not to scale.

use consistency::{Function, ProofStep};

use super::html::escape;
use super::time_line::lane_name;

/// `+1.250s to +1.300s`. An operation of unknown outcome has no end.
pub(crate) fn period(began_ns: i64, ended_ns: Option<i64>) -> String {
    let seconds = |at_ns: i64| super::html::moment(at_ns as f64 / 1e9, 3);
    format!("{} to {}", seconds(began_ns), ended_ns.map_or_else(|| "unknown".to_owned(), seconds))
}

pub(crate) fn draw(proof: &[ProofStep]) -> String {
    if proof.is_empty() {
        return String::new();
    }
    let mut moments: Vec<i64> = proof.iter().flat_map(|step| [Some(step.began_ns), step.ended_ns]).flatten().collect();
    moments.sort_unstable();
    moments.dedup();
    // An interval in which an operation is running is drawn wider than an idle interval.
    let is_busy =
        |at_ns: &i64| proof.iter().any(|step| step.began_ns <= *at_ns && step.ended_ns.is_none_or(|end| *at_ns < end));
    let room = |at_ns: &i64| if is_busy(at_ns) { 6.0 } else { 1.0 };
    let whole: f64 = moments.iter().map(room).sum();
    let percent = |at_ns: i64| 100.0 * moments.iter().filter(|one| **one < at_ns).map(room).sum::<f64>() / whole;
    let lane = |step: &ProofStep| {
        let class = match step.function {
            _ if step.is_blamed => "twice",
            Function::Read => "seen",
            Function::Add | Function::Write | Function::Cas | Function::Txn => "leader",
        };
        let times = period(step.began_ns, step.ended_ns);
        let left = percent(step.began_ns).abs();
        let width = step.ended_ns.map_or(100.0, percent) - left;
        let text = escape(&step.text);
        format!(
            "<div class=lane>{}<div class=track><div class='bar {class}' style='left:{left:.2}%;width:{width:.2}%' \
             title='{text} {times}'>{text}</div></div></div>",
            lane_name(&step.client)
        )
    };
    let lanes: String = proof.iter().map(lane).collect();
    format!(
        "<div class=proof>{lanes}<p class=aside>Time runs to the right, not to scale. No order explains the red operation.</p></div>"
    )
}
