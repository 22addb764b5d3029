//! The answer to a scrape, in the text format of Prometheus or in OpenMetrics. `prometheus-client` writes only the latter.

use prometheus_client::encoding::text::encode_registry;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use std::fmt::Display;
use tonic::codegen::http::{HeaderMap, header::ACCEPT};

/// A format of metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// The text format of Prometheus, version 0.0.4.
    Text,
    /// OpenMetrics 1.0.
    OpenMetrics,
}

impl Format {
    /// The format that a request prefers, or the first of two equal ones. Without a preference it is the text format, which
    /// every tool reads.
    pub fn asked_in(headers: &HeaderMap) -> Self {
        let mut best = (Self::Text, 0.0);
        let lines = headers.get_all(ACCEPT).iter().filter_map(|line| line.to_str().ok());
        for range in lines.flat_map(|line| line.split(',')).map(str::to_ascii_lowercase) {
            let mut parts = range.split(';').map(str::trim);
            let format = match parts.next() {
                Some("application/openmetrics-text") => Self::OpenMetrics,
                Some("text/plain" | "text/*" | "*/*") => Self::Text,
                _ => continue,
            };
            let quality: f32 = parts.find_map(|part| part.strip_prefix("q=")?.parse().ok()).unwrap_or(1.0);
            if best.1 < quality {
                best = (format, quality);
            }
        }
        best.0
    }

    /// The content type of the answer.
    pub const fn content_type(self) -> &'static str {
        match self {
            Self::Text => "text/plain; version=0.0.4; charset=utf-8",
            Self::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
        }
    }
}

/// The type of a metric.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    /// Only grows while the process runs. Its name ends in `_total`.
    Counter,
    /// Goes up and down.
    Gauge,
}

/// Metrics as text.
#[derive(Debug)]
pub struct Page {
    format: Format,
    text: String,
    /// The metric that was begun last.
    name: &'static str,
}

impl Page {
    /// Begins with the version and the metrics of the process.
    pub fn new(format: Format) -> Self {
        let mut page = Self { format, text: String::new(), name: "" };
        page.begin(Kind::Gauge, "holdfast_build_info", "1, with the version of the program");
        page.sample(&[("version", env!("CARGO_PKG_VERSION"))], 1);
        if let Err(error) = crate::process::write(&mut page) {
            tracing::warn!(%error, "cannot read the metrics of the process from /proc");
        }
        page
    }

    /// Adds a gauge without labels.
    pub fn gauge(&mut self, name: &'static str, help: &str, value: impl Display) {
        self.begin(Kind::Gauge, name, help);
        self.sample(&[], value);
    }

    /// Adds a counter without labels.
    pub fn counter(&mut self, name: &'static str, help: &str, value: impl Display) {
        self.begin(Kind::Counter, name, help);
        self.sample(&[], value);
    }

    /// Adds a histogram, which is the same in both formats.
    pub fn histogram(&mut self, name: &str, help: &str, histogram: &Histogram) {
        let mut registry = Registry::default();
        registry.register(name, help, histogram.clone());
        encode_registry(&mut self.text, &registry).expect("invariant: writing to a string succeeds");
    }

    /// Begins a metric whose samples follow.
    pub fn begin(&mut self, kind: Kind, name: &'static str, help: &str) {
        self.name = name;
        let (kind, family) = match (kind, self.format) {
            (Kind::Counter, Format::OpenMetrics) => ("counter", name.trim_end_matches("_total")),
            (Kind::Counter, Format::Text) => ("counter", name),
            (Kind::Gauge, _) => ("gauge", name),
        };
        self.text.push_str(&format!("# HELP {family} {help}.\n# TYPE {family} {kind}\n"));
    }

    /// Adds a sample to the metric that was begun last.
    pub fn sample(&mut self, labels: &[(&str, &str)], value: impl Display) {
        let escaped = |text: &str| text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
        let labels: Vec<String> = labels.iter().map(|(key, text)| format!("{key}=\"{}\"", escaped(text))).collect();
        let labels = if labels.is_empty() { String::new() } else { format!("{{{}}}", labels.join(",")) };
        self.text.push_str(&format!("{}{labels} {value}\n", self.name));
    }

    /// The whole text.
    pub fn finish(self) -> String {
        match self.format {
            Format::Text => self.text,
            Format::OpenMetrics => self.text + "# EOF\n",
        }
    }
}
