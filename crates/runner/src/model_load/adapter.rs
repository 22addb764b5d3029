//! Executes one operation in a container, either with a command or through a long-running client process.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use consistency::{Function, Kind, Model};
use db_clients::Settings;
use scenario::model_load::{ClientKind, ModelLoad, PADDING_VARIABLE};
use scenario::words::Words;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::recorder::{Answer, Request, Response};
use super::refusals;
use crate::containers::{Command, Container, EnvChanges, Output, read_errors, read_more};

/// How long a ready-made client may take to start.
const START_WITHIN: Duration = Duration::from_secs(30);
/// How long a long-running program may take to exit after its input is closed.
const END_WITHIN: Duration = Duration::from_millis(200);
/// A user's program is restarted once all its operations have failed for this long, because it may be stuck on a dead connection.
const FAILING_MAX: Duration = Duration::from_secs(10);
/// The maximum number of characters quoted from a response that cannot be parsed.
const QUOTED_CHARS_MAX: usize = 200;

/// A description of the value that was expected in place of an invalid one.
type Expected = &'static str;

/// Executes the operations of one client in its container.
#[derive(Debug)]
pub(super) struct Adapter<'a> {
    load: &'a ModelLoad,
    /// The settings of a ready-made client.
    settings: Option<&'a Settings>,
    /// The `env` of a recipe.
    env: &'a EnvChanges,
    pub(super) container: &'a Container,
    timeout: Duration,
    /// The running program. It is dropped after a timeout, because a late response would be mistaken for the next operation's response.
    program: Option<Program>,
    /// A counter that is incremented to close the connections, and its value at the last request.
    closings: (Arc<AtomicU64>, u64),
}

#[derive(Debug)]
struct Program {
    command: Command,
    /// The program's output since its last response.
    printed: Vec<u8>,
    errors: Vec<u8>,
    /// When the program was started, or last got a response from its server.
    worked_at: Instant,
}

/// One line of output from a long-running program.
#[derive(Debug, Deserialize)]
struct Reply {
    #[serde(rename = "type")]
    kind: Kind,
    #[serde(default)]
    value: Value,
    #[serde(default)]
    error: Value,
    #[serde(default)]
    server: Value,
    #[serde(default)]
    address: Value,
    #[serde(default)]
    role: Value,
    #[serde(default)]
    unsupported: Value,
    #[serde(default)]
    denied: Value,
}

impl<'a> Adapter<'a> {
    pub(super) fn new(
        load: &'a ModelLoad,
        settings: Option<&'a Settings>,
        env: &'a EnvChanges,
        container: &'a Container,
        timeout: Duration,
    ) -> Self {
        Self { load, settings, env, container, timeout, program: None, closings: Default::default() }
    }

    /// Makes the adapter end its program, and so close its connection, whenever the counter is incremented.
    pub(super) fn closing_at(self, count: &Arc<AtomicU64>) -> Self {
        Self { closings: (Arc::clone(count), count.load(Ordering::Relaxed)), ..self }
    }

    pub(super) async fn perform(&mut self, request: &Request) -> Response {
        let (load, timeout) = (self.load, self.timeout);
        let performing = async {
            match &load.way {
                ClientKind::Commands { lines, fails_with } => {
                    self.run(&lines[&request.function], fails_with, request).await.map(Response::from)
                }
                ClientKind::Program(_) | ClientKind::Client(_) => {
                    self.ask(serde_json::to_string(request)?, |value| of_value(load.model, request, value)).await
                }
                ClientKind::Recipe(_) => unreachable!("invariant: a probe has replaced the recipe by its commands"),
            }
        };
        let mut response = Self::within(timeout, performing).await;
        if self.settings.is_none() && response.role.is_none() {
            response.role = response.answer.reason().and_then(refusals::role_in).map(str::to_owned);
        }
        response
    }

    /// Starts a ready-made client before an operation.
    ///
    /// Otherwise its startup would count towards the operation's timeout, and on a busy machine each timeout would force a restart
    /// that times out again.
    pub(super) async fn warm_up(&mut self) {
        let (count, known) = &mut self.closings;
        if std::mem::replace(known, count.load(Ordering::Relaxed)) != *known {
            self.program = None;
        }
        if self.settings.is_some() && self.program.is_none() {
            Self::within(START_WITHIN, self.ask(json!({"f": "ping"}).to_string(), |_| Ok(Value::Null))).await;
        }
    }

    /// Closes the program's streams, and lets it exit by itself. A killed program would keep its container from ending until the
    /// host's init process reaps it.
    pub(super) async fn close(self) {
        if let Some(Program { command: Command { mut process, stdin, stdout, stderr }, .. }) = self.program {
            drop((stdin, stdout, stderr));
            // After the timeout, dropping the process kills it.
            let _ = tokio::time::timeout(END_WITHIN, process.wait()).await;
        }
    }

    /// Calls a function of a ready-made client, without recording it in the history.
    pub(super) async fn call(&mut self, function: &str) -> Response {
        self.warm_up().await;
        Self::within(self.timeout, self.ask(json!({"f": function}).to_string(), |value| Ok(value.clone()))).await
    }

    async fn within(timeout: Duration, performing: impl Future<Output = io::Result<Response>>) -> Response {
        match tokio::time::timeout(timeout, performing).await {
            Ok(Ok(response)) => response,
            Ok(Err(error)) => Answer::Unknown(error.to_string()).into(),
            Err(_) => Answer::Silent(format!("no answer within {} ms", timeout.as_millis())).into(),
        }
    }

    async fn run(&self, command: &Words, fails_with: &[u8], request: &Request) -> io::Result<Answer> {
        let (old, value) = request.value.as_array().map_or((&Value::Null, &request.value), |pair| (&pair[0], &pair[1]));
        let numbers = [("KEY", &request.key), ("OLD", old), ("VALUE", value)].into_iter();
        let mut variables = self.load.variables.clone();
        variables.extend(numbers.filter_map(|(name, value)| Some((name, value.as_u64()?.to_string()))));
        if command.texts().iter().any(|text| text.contains(PADDING_VARIABLE)) {
            variables.push((PADDING_VARIABLE, request.padding.clone()));
        }
        Ok(match self.container.start(command, &variables, self.env, false).await {
            Ok(command) => of_output(self.load.model, &command.output().await?, fails_with),
            Err(error) => Answer::Failed(format!("{error:#}")),
        })
    }

    /// Starts the long-running program of the load.
    async fn start(&self) -> anyhow::Result<Program> {
        let command = match (&self.load.way, self.settings) {
            (ClientKind::Program(words), _) => {
                self.container.start(words, &self.load.variables, self.env, true).await?
            }
            (_, settings) => {
                let settings = settings.expect("invariant: the other long-running programs are ready-made clients");
                self.container.connect(settings).await?
            }
        };
        Ok(Program { command, printed: Vec::new(), errors: Vec::new(), worked_at: Instant::now() })
    }

    /// Sends a request to the long-running program. `read` converts the value of an acknowledgement.
    async fn ask(&mut self, request: String, read: impl Fn(&Value) -> Result<Value, Expected>) -> io::Result<Response> {
        // A ready-made client runs outside the container, so pausing the container does not stop the client.
        self.container.wait_while_paused().await;
        if let Some(program) = &mut self.program
            && program.has_said_more().await
        {
            self.program = None;
        }
        let mut program = match self.program.take() {
            Some(program) => program,
            None => match self.start().await {
                Ok(program) => program,
                Err(error) => return Ok(Answer::Failed(format!("{error:#}")).into()),
            },
        };
        let line = program.exchange(request + "\n").await?;
        let response = of_reply(&line, read).map_err(io::Error::other)?;
        if self.settings.is_some() || response.answer.reason().is_none() || response.role.is_some() {
            program.worked_at = Instant::now();
        }
        // After an unknown outcome, drop the program: a late response would be mistaken for the next operation's response.
        self.program = Some(program).filter(|program| {
            !matches!(response.answer, Answer::Unknown(_)) && program.worked_at.elapsed() < FAILING_MAX
        });
        Ok(response)
    }
}

impl Program {
    /// Whether the program has printed anything or exited since its last response.
    async fn has_said_more(&mut self) -> bool {
        tokio::select! {
            biased;
            _ = read_more(&*self.command.stdout, &mut self.printed) => true,
            () = std::future::ready(()) => !self.printed.is_empty(),
        }
    }

    /// Writes a line, and returns the next line of the program.
    async fn exchange(&mut self, line: String) -> io::Result<String> {
        let Self { command: Command { process, stdin, stdout, stderr }, printed, errors, .. } = self;
        let talking = async {
            stdin.as_mut().expect("invariant: it was started with one").write_all(line.as_bytes()).await?;
            let mut searched = 0;
            loop {
                if let Some(at) = printed[searched..].iter().position(|byte| *byte == b'\n') {
                    return Ok(printed.drain(..=searched + at).collect::<Vec<u8>>());
                }
                searched = printed.len();
                if !read_more(&**stdout, printed).await? {
                    return Err(io::Error::from(io::ErrorKind::BrokenPipe));
                }
            }
        };
        let listening = async {
            read_errors(stderr.as_deref(), errors).await?;
            std::future::pending().await
        };
        match tokio::select! { line = talking => line, failed = listening => failed } {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {
                let (code, ()) = tokio::try_join!(process.wait(), read_errors(stderr.as_deref(), errors))?;
                let errors = String::from_utf8_lossy(errors).trim().to_owned();
                let output = Output { code, printed: String::new(), errors };
                Err(io::Error::other(format!("the program has ended with {}", output.reason())))
            }
            line => Ok(String::from_utf8_lossy(&line?).into_owned()),
        }
    }
}

/// Parses a value that was read. Holdfast writes numbers, but many databases return them as text.
fn of_text(text: &str) -> Value {
    text.parse::<u64>().ok().filter(|number| number.to_string() == text).map_or_else(|| text.into(), Into::into)
}

fn of_output(model: Model, output: &Output, fails_with: &[u8]) -> Answer {
    match (output.code, model) {
        (0, Model::Set) => Answer::Done(output.printed.split_whitespace().map(of_text).collect()),
        (0, Model::Register) if output.printed.is_empty() => Answer::Done(Value::Null),
        (0, Model::Register) => Answer::Done(of_text(&output.printed)),
        (code, _) if fails_with.iter().any(|certain| i32::from(*certain) == code) => Answer::Failed(output.reason()),
        _ => Answer::Unknown(output.reason()),
    }
}

fn of_reply(line: &str, read: impl Fn(&Value) -> Result<Value, Expected>) -> Result<Response, String> {
    let wrong = |expected: &str| {
        let quoted = consistency::shorten(line.trim(), QUOTED_CHARS_MAX);
        format!("the program has printed `{quoted}`: expected {expected}")
    };
    consistency::check_entry_size(line).map_err(|limit| wrong(&format!("fewer values: {limit}")))?;
    let reply = serde_json::from_str::<Reply>(line).ok().filter(|reply| reply.kind != Kind::Invoke);
    let reply = reply.ok_or_else(|| wrong("a JSON object whose `type` is ok, fail or info"))?;
    let reason = || match &reply.error {
        Value::Null => "the program has given no reason".to_owned(),
        error => {
            consistency::shorten(&error.as_str().map_or_else(|| error.to_string(), str::to_owned), QUOTED_CHARS_MAX)
        }
    };
    let answer = match reply.kind {
        Kind::Ok => Answer::Done(read(&reply.value).map_err(wrong)?),
        Kind::Fail => Answer::Failed(reason()),
        Kind::Info | Kind::Invoke => Answer::Unknown(reason()),
    };
    let text =
        |value: &Value| Some(consistency::shorten(value.as_str().filter(|text| !text.is_empty())?, QUOTED_CHARS_MAX));
    Ok(Response {
        answer,
        server: text(&reply.server).or_else(|| text(&reply.address)),
        role: text(&reply.role),
        error: text(&reply.error),
        is_unsupported: reply.unsupported == true,
        is_denied: reply.denied == true,
    })
}

/// Returns the value to record for an acknowledged operation.
fn of_value(model: Model, request: &Request, value: &Value) -> Result<Value, Expected> {
    match (request.function, model) {
        (Function::Read, Model::Set) => of_list(value),
        (Function::Read, _) => of_scalar(value),
        (Function::Txn, _) => of_steps(&request.value, value),
        (Function::Add | Function::Write | Function::Cas, _) => Ok(Value::Null),
    }
}

fn of_scalar(value: &Value) -> Result<Value, Expected> {
    match value {
        Value::Array(_) | Value::Object(_) => Err("a number, a string or null as a value"),
        Value::String(text) => Ok(of_text(text)),
        other => Ok(other.clone()),
    }
}

fn of_list(value: &Value) -> Result<Value, Expected> {
    value.as_array().ok_or("a list as `value`")?.iter().map(of_scalar).collect()
}

/// Validates the steps of a transaction. A read whose value is still null is invalid, because treating it as an empty list would
/// raise a false alarm.
fn of_steps(asked: &Value, answered: &Value) -> Result<Value, Expected> {
    const EXPECTED: Expected = "the steps of the request as `value`, with a list in each read";
    let both = asked.as_array().zip(answered.as_array());
    let (asked, answered) = both.filter(|(asked, answered)| asked.len() == answered.len()).ok_or(EXPECTED)?;
    let step = |(asked, answered): (&Value, &Value)| match asked[0].as_str() {
        Some("append") if asked == answered => Ok(asked.clone()),
        Some("r") if asked[0] == answered[0] && asked[1] == answered[1] && answered[2].is_array() => {
            Ok(json!(["r", asked[1], of_list(&answered[2])?]))
        }
        _ => Err(EXPECTED),
    };
    asked.iter().zip(answered).map(step).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_to_a_transaction_must_have_its_steps_and_their_lists() {
        let asked = json!([["append", 1, 5], ["r", 2, null]]);
        let read = |answered| of_steps(&asked, &answered).ok();
        assert_eq!(read(json!([["append", 1, 5], ["r", 2, ["3"]]])), Some(json!([["append", 1, 5], ["r", 2, [3]]])));
        for wrong in [asked.clone(), Value::Null, json!([["append", 1, 5]]), json!([["append", 1, 5], ["r", 1, []]])] {
            assert_eq!(read(wrong), None);
        }
    }

    #[test]
    fn only_a_named_exit_code_is_a_certain_failure() {
        for (model, code, printed, expected) in [
            (Model::Set, 0, "1\n2 007 ERR", Answer::Done(json!([1, 2, "007", "ERR"]))),
            (Model::Set, 0, "", Answer::Done(json!([]))),
            (Model::Register, 0, "", Answer::Done(Value::Null)),
            (Model::Register, 0, "7", Answer::Done(json!(7))),
            (Model::Register, 3, "", Answer::Failed("exit code 3".into())),
            (Model::Register, 1, "no leader", Answer::Unknown("exit code 1: no leader".into())),
            (Model::Set, 137, "1", Answer::Unknown("exit code 137: 1".into())),
        ] {
            assert_eq!(
                of_output(model, &Output { code, printed: printed.into(), errors: String::new() }, &[3]),
                expected
            );
        }
    }

    #[test]
    fn unparsable_line_is_not_a_response() {
        for (model, line, expected) in [
            (Model::Set, r#"{"type": "ok", "value": ["1", 2]}"#, Ok(Answer::Done(json!([1, 2])))),
            (Model::Register, r#"{"type": "ok"}"#, Ok(Answer::Done(Value::Null))),
            (Model::Register, r#"{"type": "fail", "error": "full"}"#, Ok(Answer::Failed("full".into()))),
            (Model::Register, r#"{"type": "info", "error": 7}"#, Ok(Answer::Unknown("7".into()))),
            (Model::Set, r#"{"type": "ok"}"#, Err("a list as `value`")),
            (Model::Register, r#"{"type": "ok", "value": [1]}"#, Err("a number, a string or null as a value")),
            (Model::Register, r#"{"type": "invoke"}"#, Err("ok, fail or info")),
            (Model::Register, "connected", Err("ok, fail or info")),
        ] {
            let read = Request::new(Function::Read, Value::Null, Value::Null);
            match (of_reply(line, |value| of_value(model, &read, value)).map(|response| response.answer), expected) {
                (Err(error), Err(end)) => assert!(error.ends_with(end), "{error}"),
                (found, expected) => assert_eq!(found.ok(), expected.ok(), "{line}"),
            }
        }
    }
}
