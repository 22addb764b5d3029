"""The rules for sending a call again."""

from dataclasses import dataclass

from ._status import SENT_AFTER, had_no_effect, is_worth_another_try
from .errors import HoldfastError, OutcomeUnknown


@dataclass
class Retries:
    """The attempts of one call."""

    is_change: bool
    # Empty for a read, and for a change that cannot have one.
    request_id: str
    # A log revision from before the first attempt. With it, the leader knows whether it would remember the id.
    sent_after: int | None = None
    has_expired: bool = False
    may_be_done: bool = False

    @property
    def is_sent_once(self) -> bool:
        """Whether the leader could execute two attempts."""
        return self.is_change and (self.has_expired or not self.request_id)

    def metadata(self) -> tuple[tuple[str, str], ...]:
        """The metadata of the next attempt."""
        return () if self.sent_after is None or self.is_sent_once else ((SENT_AFTER, str(self.sent_after)),)

    def note_failure(self, error: HoldfastError, was_sent: bool) -> None:
        """Records a failed attempt. Raises the error for the caller if no other attempt may follow."""
        is_undecided = self.may_be_done and error.reason in ("RequestExpired", "Overloaded")
        if is_undecided or error.reason == "OutcomeForgotten":
            raise OutcomeUnknown(self.request_id, error) from None
        if error.reason == "RequestExpired":
            # The cluster changes very quickly, or the revision came from a server that lags.
            self.has_expired = True
            return
        if not is_worth_another_try(error):
            raise error
        self.may_be_done |= self.is_change and was_sent and not had_no_effect(error)
        if self.may_be_done and self.is_sent_once:
            raise OutcomeUnknown(self.request_id, error) from None
