//! The frames that the slider of the page moves through.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

use super::frame::Frame;

/// Older frames are dropped beyond either of these.
pub(super) const FRAMES_MAX: usize = 2_000;
const BYTES_MAX: usize = 32 << 20;

#[derive(Debug, Default)]
pub(super) struct Film(Mutex<Frames>);

#[derive(Debug, Default)]
struct Frames {
    /// The number of the first one.
    first: u64,
    /// Each as JSON.
    texts: VecDeque<String>,
    bytes: usize,
    /// The numbers of the frames in which a fault or a hold begins or ends.
    marks: VecDeque<u64>,
    newest: Option<Frame>,
}

impl Film {
    /// Adds a frame, unless it shows the same as the one before.
    pub(super) fn add(&self, frame: Frame) {
        let mut frames = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if frames.newest.as_ref().is_some_and(|newest| newest.shown == frame.shown) {
            return;
        }
        if frames.newest.as_ref().is_some_and(|newest| newest.shown.trouble() != frame.shown.trouble()) {
            let number = frames.first + frames.texts.len() as u64;
            frames.marks.push_back(number);
        }
        let text = serde_json::to_string(&frame).expect("invariant: a frame has only texts, numbers and lists");
        (frames.bytes, frames.newest) = (frames.bytes + text.len(), Some(frame));
        frames.texts.push_back(text);
        while FRAMES_MAX < frames.texts.len() || (BYTES_MAX < frames.bytes && 1 < frames.texts.len()) {
            let oldest = frames.texts.pop_front().unwrap_or_default();
            (frames.bytes, frames.first) = (frames.bytes - oldest.len(), frames.first + 1);
        }
        let first = frames.first;
        frames.marks.retain(|number| first <= *number);
    }

    /// The fields of a JSON object with the frame that is nearest to this number, and the numbers that there are.
    pub(super) fn show(&self, number: u64) -> String {
        let frames = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (first, last) = (frames.first, frames.first + frames.texts.len().saturating_sub(1) as u64);
        let number = number.clamp(first, last);
        let frame = frames.texts.get((number - first) as usize).map_or("null", String::as_str);
        format!(r#""first":{first},"last":{last},"number":{number},"marks":{:?},"frame":{frame}"#, frames.marks)
    }
}
