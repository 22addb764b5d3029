//! Streams that end with the right of their caller. Otherwise a watch or a command would go on for ever after its token was
//! revoked.

use super::{Basis, Guard};
use api::ApiError;
use bytes::Bytes;
use http_body::{Frame, SizeHint};
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::HeaderMap;

/// The content of a request or of an answer.
pub(crate) struct Ending {
    content: Body,
    guard: Guard,
    basis: Basis,
    /// Ends when the right is lost. Most contents are whole before anybody has to wait, and need none.
    end: Option<Pin<Box<dyn Future<Output = ApiError> + Send>>>,
    has_ended: bool,
    is_answer: bool,
}

impl Ending {
    pub(crate) fn request(content: Body, guard: Guard, basis: Basis) -> Body {
        Self::wrap(content, guard, basis, false)
    }

    pub(crate) fn answer(content: Body, guard: Guard, basis: Basis) -> Body {
        Self::wrap(content, guard, basis, true)
    }

    fn wrap(content: Body, guard: Guard, basis: Basis, is_answer: bool) -> Body {
        Body::new(Self { content, guard, basis, end: None, has_ended: false, is_answer })
    }
}

impl fmt::Debug for Ending {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Ending").field("basis", &self.basis).finish_non_exhaustive()
    }
}

impl http_body::Body for Ending {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        if self.has_ended {
            return Poll::Ready(None);
        }
        // A stream that always has more to send must end, too.
        if let Some(end) = &mut self.end
            && let Poll::Ready(refused) = end.as_mut().poll(context)
        {
            return Poll::Ready(Some(self.last_frame(refused)));
        }
        let frame = Pin::new(&mut self.content).poll_frame(context);
        if frame.is_pending() && self.end.is_none() {
            let end = self.guard.clone().end_of(self.basis.clone());
            if let Poll::Ready(refused) = self.end.insert(Box::pin(end)).as_mut().poll(context) {
                return Poll::Ready(Some(self.last_frame(refused)));
            }
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.has_ended || self.content.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::default()
    }
}

impl Ending {
    /// An answer ends with the error in its trailers, as a service would end it. A request breaks.
    fn last_frame(&mut self, refused: ApiError) -> Result<Frame<Bytes>, Status> {
        let refused = Status::from(refused);
        self.has_ended = true;
        if !self.is_answer {
            return Err(refused);
        }
        let mut trailers = HeaderMap::new();
        refused.add_header(&mut trailers)?;
        Ok(Frame::trailers(trailers))
    }
}
