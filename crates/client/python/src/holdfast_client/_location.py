"""Finds a cluster and the credentials for it, as the command line does."""

import base64
import codecs
import hashlib
import json
import os
import re
import ssl
from dataclasses import dataclass, field
from pathlib import Path

import grpc

from .errors import NoCluster

DATA_DIR = ".holdfast"
DESCRIPTION = "cluster.json"
OWNER_TOKEN = "owner-token"
CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----.+?-----END CERTIFICATE-----\n?", re.DOTALL)

OPTIONS: list[tuple[str, int | str]] = [
    # The library uses a server only while its health service says that it knows a leader.
    ("grpc.service_config", '{"loadBalancingConfig":[{"round_robin":{}}],"healthCheckConfig":{"serviceName":""}}'),
    ("grpc.service_config_disable_resolution", 1),
    ("grpc.keepalive_time_ms", 5_000),
    ("grpc.keepalive_timeout_ms", 5_000),
    ("grpc.http2.ping_timeout_ms", 5_000),
    ("grpc.http2.max_pings_without_data", 0),
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 1_000),
    ("grpc.max_receive_message_length", 64 << 20),
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.enable_http_proxy", 0),
    # Every certificate of a server has this name.
    ("grpc.ssl_target_name_override", "holdfast"),
]


@dataclass(frozen=True)
class Location:
    addresses: tuple[str, ...]
    token: str | None = field(repr=False)
    # That of the cluster's authority, if it is known without asking.
    certificate: str | None


def find_cluster(named: str | os.PathLike[str] | None) -> Path | tuple[str, ...]:
    """The data directory of a local cluster, or the addresses of servers."""
    text = os.fspath(named or os.environ.get("HOLDFAST_CLUSTER", ""))
    if ":" in text and not os.path.exists(text):
        return tuple(address.strip() for address in text.split(","))
    if text:
        return Path(text).absolute()
    here = Path.cwd()
    for parent in [here, *here.parents]:
        directory = parent / DATA_DIR
        try:
            paths = [directory, directory / DESCRIPTION]
            owners = {stat.st_uid for path in paths for stat in (path.stat(), path.lstat())}
        except OSError:
            continue
        # The user has not chosen the parents, and some are open to others, as /tmp is.
        if parent == here or owners <= {0, os.geteuid()}:
            return directory
    return here / DATA_DIR


def find_token(given: str | None) -> str | None:
    """The given token, or that of the environment."""
    token, file = given or os.environ.get("HOLDFAST_TOKEN"), os.environ.get("HOLDFAST_TOKEN_FILE")
    if not token and file:
        try:
            content = Path(file).read_bytes()
        except OSError as error:
            raise NoCluster(f"cannot read a token from {file}: {error.strerror}") from error
        is_utf16 = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
        token = content.decode("utf-16" if is_utf16 else "utf-8-sig", errors="replace")
    elif not token:
        return None
    # The text is not shown: it may be a token with a mistake.
    if not re.fullmatch(r"hf1(\.[!-~]+){6}", token.strip()):
        raise NoCluster("this is not a token: `holdfast token create NAME` makes one")
    return token.strip()


def locate(cluster: Path | tuple[str, ...], token: str | None, certificate: str | None) -> Location:
    """Reads the present addresses of a local cluster, and its certificate if this user may."""
    if not isinstance(cluster, Path):
        return Location(cluster, token, certificate)
    path = cluster / DESCRIPTION
    try:
        description = json.loads(path.read_text())
        if description["format"] != 1:
            raise NoCluster(f"{path} has format {description['format']}: this version reads only format 1")
        addresses = tuple(description["servers"].values())
    except (FileNotFoundError, NotADirectoryError):
        raise NoCluster(f"no cluster found in {cluster}: `holdfast up` starts one") from None
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise NoCluster(f"reading {path}: {error!r}") from error
    of_owner = token_of_owner(cluster)
    try:
        own = CERTIFICATE.findall((cluster / "authority.pem").read_text())[0]
    except (OSError, IndexError):
        return Location(addresses, token or of_owner, certificate)
    # Its owner may have a token in the environment for a cluster elsewhere.
    return Location(addresses, token if token and is_signer(own, token) else of_owner, certificate or own)


def token_of_owner(directory: Path) -> str | None:
    """The token that the owner of a local cluster needs if its servers cannot tell who calls."""
    try:
        return (directory / OWNER_TOKEN).read_text().strip()
    except (FileNotFoundError, PermissionError):
        return None
    except OSError as error:
        raise NoCluster(f"cannot read a token from {directory / OWNER_TOKEN}: {error.strerror}") from error


def is_signer(certificate: str, token: str) -> bool:
    """Whether a token names the authority with this certificate."""
    try:
        digest = hashlib.sha256(ssl.PEM_cert_to_DER_cert(certificate)).digest()
    except ValueError:
        return False
    return base64.urlsafe_b64encode(digest[:16]).decode().rstrip("=") == token.split(".")[1]


def credentials_of(certificate: str) -> grpc.ChannelCredentials:
    """Trusts this certificate alone, whatever else its text has."""
    return grpc.ssl_channel_credentials(ssl.DER_cert_to_PEM_cert(ssl.PEM_cert_to_DER_cert(certificate)).encode())
