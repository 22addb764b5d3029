"""Calls the servers of one cluster in turn, and repeats what got no answer."""

import itertools
import logging
import math
import time
import uuid
from collections.abc import AsyncGenerator, Iterator
from pathlib import Path
from typing import Any

import grpc

from .. import rpc, v1
from .._location import Location, is_signer, locate
from .._method import Method, Reply, Request
from .._past import Gap
from .._retries import Retries
from .._status import CLUSTER_ID, is_worth_another_try
from ..errors import HoldfastError, NoCluster, OutcomeUnknown, Unavailable
from .runtime import Channel, Metadata, Stream, sleep

# All in seconds. One server has this long in the first round, because it may be frozen; each round doubles it.
ATTEMPT = 2.0
# The pause between two rounds through all servers.
PAUSE = 0.1
# A server that has failed is asked last for so long.
SUSPICION = 5.0
# Servers send a bookmark at least every three seconds. One that is silent for so long is frozen, or cut off.
SILENCE = 7.0
# A watch that fails after so long without a reply logs a warning.
QUIET = 3.5
# New changes name the same log revision for so long.
REVISION_AGE = 1.0

LOG = logging.getLogger("holdfast_client")

WatchRequest = v1.WatchRequest | v1.WatchChangesRequest | v1.WatchObjectsRequest


class Stop:
    """Ends a watch from another thread."""

    def __init__(self) -> None:
        self.is_set = False
        self.stream: Stream | None = None

    def set(self) -> None:
        """Ends it."""
        self.is_set = True
        if self.stream:
            self.stream.cancel()


def has_end(request: WatchRequest) -> bool:
    """Whether a watch is complete when its server ends it."""
    if isinstance(request, v1.WatchChangesRequest):
        return request.until_now or request.HasField("until_revision") or bool(request.request_id)
    return isinstance(request, v1.WatchRequest) and request.until_now


async def read_whole(stream: Stream) -> Any:
    """The next reply; None at the end. The parts of a batch of changes are joined, and lost if the stream breaks."""
    whole = await stream.read(SILENCE)
    while isinstance(whole, v1.WatchChangesReply) and whole.has_more:
        part = await stream.read(SILENCE)
        if part is None:
            raise HoldfastError("the server ended the watch within a batch", grpc.StatusCode.UNAVAILABLE)
        # This appends the events and the changes, and replaces the revision and the time.
        whole.MergeFrom(part)
        whole.has_more = part.has_more
    return whole


class Servers:
    """The connections to one cluster."""

    def __init__(self, cluster: Path | tuple[str, ...], token: str | None, certificate: str | None) -> None:
        self._source = (cluster, token, certificate)
        self._location = locate(*self._source)
        self._channels: dict[tuple[str, str | None], Channel] = {}
        self._fetched_certificate: str | None = None
        self._failed_at: dict[str, float] = {}
        self._turns = itertools.count()
        # That of the first answer. Another cluster at the same addresses refuses all later calls.
        self._cluster_id = ""
        self._revision = 0
        self._revision_at = -math.inf

    @property
    def count(self) -> int:
        """The number of servers."""
        return len(self._location.addresses)

    async def close(self) -> None:
        """Closes all connections. A later call opens them again."""
        channels, self._channels = self._channels, {}
        for channel in channels.values():
            await channel.close()

    async def call(self, method: Method[Request, Reply], request: Request, timeout: float) -> Reply:
        """Calls one server after another until one answers. A change gets a request id if it has none."""
        if not isinstance(request, method.request):
            raise TypeError(f"{method.path} takes a {method.request.__name__}, not a {type(request).__name__}")
        sent: Any = method.request()
        sent.CopyFrom(request)
        has_id = hasattr(sent, "request_id")
        if has_id and not sent.request_id:
            sent.request_id = uuid.uuid4().hex
        retries = Retries(has_id or method.path == rpc.Cluster.TransferLeader.path, sent.request_id if has_id else "")
        gap = Gap() if hasattr(sent, "at") and sent.HasField("at") else None
        deadline = time.monotonic() + timeout
        last = HoldfastError("there was no time for a call", grpc.StatusCode.DEADLINE_EXCEEDED)
        for number in itertools.count():
            reasons = set()
            for address in self._in_turn():
                patience = min(ATTEMPT * 2 ** min(number, 4), deadline - time.monotonic())
                if patience <= 0:
                    break
                was_sent = False
                try:
                    channel = await self._channel(address, patience)
                    # A silent server leaves the outcome unknown, whether or not a revision was cached.
                    was_sent = not retries.is_sent_once
                    if retries.is_change and retries.sent_after is None:
                        retries.sent_after = await self._recent_revision(channel, patience)
                    was_sent = True
                    left = deadline - time.monotonic()
                    patience = left if retries.is_sent_once else min(patience, left)
                    metadata = (*self._metadata(), *retries.metadata())
                    reply, cluster_id = await channel.call(method, sent, patience, metadata)
                except HoldfastError as error:
                    if not (gap and gap.note_failure(error, address, self._location.addresses)):
                        retries.note_failure(error, was_sent)
                    self._failed_at[address] = time.monotonic()
                    reasons.add(error.reason)
                    # The reason that a server gave says more than silence.
                    last = error if error.reason or not last.reason else last
                else:
                    self._cluster_id = self._cluster_id or cluster_id
                    return reply
            is_other_cluster = reasons == {"OtherCluster"}
            if is_other_cluster or deadline <= time.monotonic() + PAUSE:
                break
            await sleep(PAUSE)
            self._look_again()
        if retries.may_be_done:
            raise OutcomeUnknown(retries.request_id, last)
        if is_other_cluster:
            raise last
        raise Unavailable(
            f"no server answered in {timeout:g} s: {last}", last.code, {**last.facts, "reason": last.reason}
        )

    async def watch(
        self, method: Method[Any, Reply], request: WatchRequest, timeout: float, stop: Stop
    ) -> AsyncGenerator[Reply, None]:
        """The replies of a watch that goes on from server to server. It fails after `timeout` without any reply."""
        heard_at, has_warned = time.monotonic(), False
        gap = Gap() if isinstance(request, v1.WatchChangesRequest) else None
        while not stop.is_set:
            reasons, last = set(), HoldfastError("the server ended the watch", grpc.StatusCode.UNAVAILABLE)
            for address in self._in_turn():
                try:
                    stream = stop.stream = (await self._channel(address, ATTEMPT)).watch(
                        method, request, self._metadata()
                    )
                    try:
                        while not stop.is_set and (reply := await read_whole(stream)) is not None:
                            # A server that lacks the next batch may still send a bookmark first.
                            if gap and reply.revision != request.since_revision:
                                gap = Gap()
                            request.since_revision = reply.revision
                            if not isinstance(request, v1.WatchObjectsRequest):
                                request.from_oldest = False
                            yield reply
                            heard_at, has_warned = time.monotonic(), False
                    finally:
                        stream.cancel()
                    if has_end(request):
                        return
                except HoldfastError as error:
                    is_gap = gap and gap.note_failure(error, address, self._location.addresses)
                    if not is_gap and not is_worth_another_try(error):
                        raise
                    last = error
                if stop.is_set:
                    return
                self._failed_at[address] = time.monotonic()
                reasons.add(last.reason)
                if not has_warned and heard_at + QUIET <= time.monotonic():
                    has_warned = True
                    LOG.warning("the server of a watch is lost (%s); still trying", last)
            if reasons == {"OtherCluster"}:
                raise last
            if heard_at + timeout <= time.monotonic():
                raise Unavailable(f"no server went on with the watch in {timeout:g} s: {last}", last.code)
            await sleep(PAUSE)
            self._look_again()

    async def _recent_revision(self, channel: Channel, timeout: float) -> int:
        """The cached log revision, or else that of this server."""
        now = time.monotonic()
        if now > self._revision_at + REVISION_AGE:
            request = v1.StatusRequest(stale=True, without_digest=True)
            try:
                status, _ = await channel.call(rpc.Cluster.Status, request, timeout, self._metadata())
            except HoldfastError as error:
                if is_worth_another_try(error):
                    raise
                # The change gets a rejection of its own, such as that of the token. 0 is before every attempt.
                return 0
            self._revision = status.revision
            self._revision_at = now
        return self._revision

    def _in_turn(self) -> Iterator[str]:
        """All addresses, each time from the next one on. Those that failed lately come last."""
        now, addresses = time.monotonic(), self._location.addresses
        suspects = [one for one in addresses if now < self._failed_at.get(one, -math.inf) + SUSPICION]
        others = [one for one in addresses if one not in suspects]
        first = next(self._turns) % max(len(others), 1)
        return iter(others[first:] + others[:first] + sorted(suspects, key=self._failed_at.__getitem__))

    def _look_again(self) -> None:
        """A local cluster may have other servers by now, or another authority."""
        self._location = locate(*self._source)

    def _metadata(self) -> Metadata:
        token = self._location.token
        both = [("authorization", f"Bearer {token}" if token else ""), (CLUSTER_ID, self._cluster_id)]
        return tuple((key, value) for key, value in both if value)

    async def _channel(self, address: str, timeout: float) -> Channel:
        location = self._location
        certificate = location.certificate or await self._certificate_for(location, address, timeout)
        if (address, certificate) not in self._channels:
            self._channels[address, certificate] = Channel(address, certificate)
        return self._channels[address, certificate]

    async def _certificate_for(self, location: Location, address: str, timeout: float) -> str | None:
        """Asks for the certificate that the token names. The token is sent only to servers that prove to have it."""
        if location.token and not self._fetched_certificate:
            plain = Channel(address, None)
            try:
                reply, _ = await plain.call(rpc.Tokens.GetAuthority, v1.GetAuthorityRequest(), timeout, ())
            finally:
                await plain.close()
            certificates = [authority.certificate for authority in (reply.object, *reply.former)]
            self._fetched_certificate = next((one for one in certificates if is_signer(one, location.token)), None)
            if not self._fetched_certificate:
                message = f"the token is not of the cluster at {address}, or of an authority that it has replaced"
                raise NoCluster(message, facts={"reason": "OtherCluster"})
        return self._fetched_certificate
