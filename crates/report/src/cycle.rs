//! Draws a dependency cycle of transactions as a column of boxes with arrows. Each box links to its transaction in the timeline,
//! and back.

use consistency::CycleStep;

use super::html::escape;
use super::proof::period;

/// Returns the common part of the HTML IDs of a transaction's box and of its mark. Load names need no escaping.
pub(crate) fn id(load: &str, step: &CycleStep) -> String {
    format!("{load}-{}", step.line)
}

pub(crate) fn draw(load: &str, cycle: &[CycleStep]) -> String {
    if cycle.is_empty() {
        return String::new();
    }
    let step = |step: &CycleStep| {
        let id = id(load, step);
        let [name, client, sentence] = [&step.name, &step.client, &step.sentence].map(|text| escape(text));
        let times = period(step.began_ns, step.ended_ns);
        let operations: String = step.operations.iter().map(|one| format!("<code>{}</code> ", escape(one))).collect();
        format!(
            "<div class=transaction id='box-{id}'><a href='#mark-{id}'><b>{name}</b></a> <span class=aside>{client}, \
             {times}</span><div>{operations}</div></div><div class=dependency><b>{}</b> {sentence}</div>",
            step.dependency
        )
    };
    let steps: String = cycle.iter().map(step).collect();
    format!(
        "<div class=cycle>{steps}</div><p class=aside>Each arrow says that a transaction must come before another one. The \
         arrows form a cycle, so no order explains them.</p>"
    )
}
