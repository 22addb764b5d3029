//! Probes, both ways, with Kubernetes' defaults.

use super::check::{At, FieldError, seconds_to_wire};
use super::set::number;
use crate::v1;
use domain::id::Name;
use domain::spec::{Header, Hook, HttpOptions, Port, Probe, ProbeAction};

const PERIOD_SECONDS_DEFAULT: i32 = 10;
const TIMEOUT_SECONDS_DEFAULT: i32 = 1;
const SUCCESSES_DEFAULT: i32 = 1;
const FAILURES_DEFAULT: i32 = 3;

pub(super) fn probe_from_wire(
    wire: Option<&v1::Probe>,
    ports: &[Port],
    at: At<'_>,
) -> Result<Option<Probe>, FieldError> {
    let Some(wire) = wire else { return Ok(None) };
    let or_default = |given: i32, default: i32| if given == 0 { default } else { given };
    let seconds = |name, given: i32| at.to(name).seconds(given.into());
    let period = or_default(wire.period_seconds, PERIOD_SECONDS_DEFAULT);
    let timeout = or_default(wire.timeout_seconds, TIMEOUT_SECONDS_DEFAULT);
    let successes = or_default(wire.success_threshold, SUCCESSES_DEFAULT);
    let failures = or_default(wire.failure_threshold, FAILURES_DEFAULT);
    let grace_at = at.to("terminationGracePeriodSeconds");
    let grace = wire.termination_grace_period_seconds;
    let (action, port_name) = action_from_wire(wire, ports, at)?;
    Ok(Some(Probe {
        action,
        port_name,
        http: wire.http_get.as_ref().map(|get| http_from_wire(get, at.to("httpGet"))).transpose()?.unwrap_or_default(),
        initial_delay_ms: seconds("initialDelaySeconds", wire.initial_delay_seconds)?,
        period_ms: seconds("periodSeconds", period)?,
        timeout_ms: seconds("timeoutSeconds", timeout)?,
        success_threshold: at.to("successThreshold").count(successes)?,
        failure_threshold: at.to("failureThreshold").count(failures)?,
        grace_ms: grace.map(|seconds| grace_at.seconds(seconds)).transpose()?,
    }))
}

/// The action of a probe, and the name that it has for its port.
fn action_from_wire(wire: &v1::Probe, ports: &[Port], at: At<'_>) -> Result<(ProbeAction, Name), FieldError> {
    let unnamed = |action| (action, Name::default());
    match (&wire.exec, &wire.http_get, &wire.tcp_socket, &wire.grpc) {
        (Some(exec), None, None, None) => Ok(unnamed(ProbeAction::Exec(exec.command.clone()))),
        (None, Some(get), None, None) => {
            let (path, (port, name)) = page_from_wire(get, ports, at.to("httpGet"))?;
            Ok((ProbeAction::HttpGet { path, port, host: String::new() }, name))
        }
        (None, None, None, Some(grpc)) => {
            let at = at.to("grpc");
            Ok(unnamed(ProbeAction::Grpc { port: at.to("port").port(grpc.port)?, service: grpc.service.clone() }))
        }
        (None, None, Some(socket), None) => {
            let at = at.to("tcpSocket");
            let (port, name) = port_from_wire(&socket.port, ports, at.to("port"))?;
            Ok((ProbeAction::TcpSocket { port }, name))
        }
        _ => Err(at.refuse("must have one of exec, httpGet, tcpSocket and grpc")),
    }
}

fn page_from_wire(wire: &v1::HttpGetAction, ports: &[Port], at: At<'_>) -> Result<(String, (u32, Name)), FieldError> {
    let path = if wire.path.is_empty() { "/" } else { &wire.path };
    Ok((path.to_owned(), port_from_wire(&wire.port, ports, at.to("port"))?))
}

fn http_from_wire(wire: &v1::HttpGetAction, at: At<'_>) -> Result<HttpOptions, FieldError> {
    let header = |(index, wire): (usize, &v1::HttpHeader)| {
        let at = at.item("httpHeaders", index);
        if wire.value.contains(char::is_control) {
            return Err(at.to("value").refuse("must be one line of text"));
        }
        Ok(Header { name: wire.name.as_str().into(), value: wire.value.clone() })
    };
    Ok(HttpOptions {
        has_tls: at.to("scheme").word(&wire.scheme, &[("HTTP", false), ("HTTPS", true)])?,
        headers: wire.http_headers.iter().enumerate().map(header).collect::<Result<_, _>>()?,
    })
}

fn get_to_wire(path: &str, port: String, http: &HttpOptions) -> v1::HttpGetAction {
    let header = |header: &Header| v1::HttpHeader { name: header.name.to_string(), value: header.value.clone() };
    let scheme = if http.has_tls { "HTTPS" } else { "HTTP" }.to_owned();
    v1::HttpGetAction { path: path.to_owned(), port, scheme, http_headers: http.headers.iter().map(header).collect() }
}

/// Reads a lifecycle hook of a container.
pub(super) fn hook_from_wire(
    wire: Option<&v1::LifecycleHandler>,
    ports: &[Port],
    at: At<'_>,
) -> Result<Option<Hook>, FieldError> {
    let Some(wire) = wire else { return Ok(None) };
    let hook = match (&wire.exec, &wire.http_get, &wire.sleep) {
        (Some(exec), None, None) => Hook::Exec(exec.command.clone()),
        (None, Some(get), None) => {
            let (path, (port, port_name)) = page_from_wire(get, ports, at.to("httpGet"))?;
            Hook::HttpGet { path, port, host: String::new(), port_name, http: http_from_wire(get, at.to("httpGet"))? }
        }
        (None, None, Some(sleep)) => Hook::Sleep { ms: at.to("sleep").to("seconds").seconds(sleep.seconds)? },
        _ => return Err(at.refuse("must have one of exec, httpGet and sleep")),
    };
    Ok(Some(hook))
}

pub(super) fn hook_to_wire(hook: &Hook) -> v1::LifecycleHandler {
    let mut wire = v1::LifecycleHandler::default();
    match hook {
        Hook::Exec(command) => wire.exec = Some(v1::ExecAction { command: command.clone() }),
        Hook::HttpGet { path, port, host: _, port_name, http } => {
            wire.http_get = Some(get_to_wire(path, port_to_wire(*port, port_name), http));
        }
        Hook::Sleep { ms } => wire.sleep = Some(v1::SleepAction { seconds: seconds_to_wire(*ms) }),
    }
    wire
}

/// Reads the number of a port, or the name of one of the container's ports: its number, and the name if it was given.
fn port_from_wire(wire: &str, ports: &[Port], at: At<'_>) -> Result<(u32, Name), FieldError> {
    if let Ok(number) = at.not_empty(wire)?.parse() {
        return Ok((at.port(number)?, Name::default()));
    }
    let named = ports.iter().find(|port| port.name.as_str() == wire);
    let named = named.ok_or_else(|| at.refuse(format_args!("the container has no port {wire:?}")))?;
    Ok((named.port, named.name.clone()))
}

/// A port as the user gave it. By its name, it stays the right one when the number is changed.
fn port_to_wire(number: u32, name: &Name) -> String {
    if name.as_str().is_empty() { number.to_string() } else { name.to_string() }
}

pub(super) fn probe_to_wire(probe: &Probe) -> v1::Probe {
    let seconds = |ms: u64| i32::try_from(ms / 1000).unwrap_or(i32::MAX);
    let mut wire = v1::Probe {
        initial_delay_seconds: seconds(probe.initial_delay_ms),
        timeout_seconds: seconds(probe.timeout_ms),
        period_seconds: seconds(probe.period_ms),
        success_threshold: number(probe.success_threshold),
        failure_threshold: number(probe.failure_threshold),
        termination_grace_period_seconds: probe.grace_ms.map(seconds_to_wire),
        ..v1::Probe::default()
    };
    match &probe.action {
        ProbeAction::Exec(command) => wire.exec = Some(v1::ExecAction { command: command.clone() }),
        ProbeAction::HttpGet { path, port, host: _ } => {
            wire.http_get = Some(get_to_wire(path, port_to_wire(*port, &probe.port_name), &probe.http));
        }
        ProbeAction::Grpc { port, service } => {
            wire.grpc = Some(v1::GrpcAction { port: number(*port), service: service.clone() });
        }
        ProbeAction::TcpSocket { port } => {
            wire.tcp_socket = Some(v1::TcpSocketAction { port: port_to_wire(*port, &probe.port_name) });
        }
    }
    wire
}
