//! The two text formats that Prometheus reads.
//!
//! The client library writes OpenMetrics only. In the classic format, the type and the help of a counter belong to the
//! name with `_total`. Readers of that format would otherwise see counters without type and help.

use http::HeaderMap;
use http::header::ACCEPT;

/// A text format of `/metrics`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// OpenMetrics 1.0.
    OpenMetrics,
    /// The classic text format of Prometheus, version 0.0.4.
    Classic,
}

impl Format {
    /// Its media type.
    pub const fn content_type(self) -> &'static str {
        match self {
            Self::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
            Self::Classic => "text/plain; version=0.0.4; charset=utf-8",
        }
    }

    /// The format that a client prefers. Clients that name neither get OpenMetrics, as from the first release.
    pub fn preferred(headers: &HeaderMap) -> Self {
        let mut open_metrics = None::<f32>;
        let mut classic = None::<f32>;
        let values = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
        for range in values.flat_map(|value| value.split(',')) {
            let mut parts = range.split(';').map(str::trim);
            let media_type = parts.next().unwrap_or_default().to_ascii_lowercase();
            let quality = parts.find_map(|part| part.strip_prefix("q=").or_else(|| part.strip_prefix("Q=")));
            let quality = quality.map_or(1.0, |quality| quality.parse::<f32>().unwrap_or(0.0));

            match media_type.as_str() {
                "application/openmetrics-text" => open_metrics = Some(open_metrics.unwrap_or(0.0).max(quality)),
                "text/plain" => classic = Some(classic.unwrap_or(0.0).max(quality)),
                _ => {}
            }
        }

        match (open_metrics, classic) {
            (None, None) => Self::OpenMetrics,
            (Some(open_metrics), classic) if open_metrics > 0.0 && open_metrics >= classic.unwrap_or(0.0) => {
                Self::OpenMetrics
            }
            (Some(_), _) | (None, Some(_)) => Self::Classic,
        }
    }

    /// Converts a text in the OpenMetrics format to this format.
    pub(super) fn convert(self, text: String) -> String {
        match self {
            Self::OpenMetrics => text,
            Self::Classic => to_classic(&text),
        }
    }
}

fn to_classic(text: &str) -> String {
    let mut classic = String::with_capacity(text.len());
    // The line before a type is the help of the same metric.
    let mut help = "";
    for line in text.lines() {
        if let Some(rest) = line.strip_prefix("# HELP ") {
            help = rest.split_once(' ').map_or("", |(_, help)| help);
        } else if let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|rest| rest.split_once(' ')) {
            let (suffix, kind) = match kind {
                "counter" => ("_total", "counter"),
                "info" => ("_info", "gauge"),
                "unknown" => ("", "untyped"),
                kind => ("", kind),
            };
            classic.push_str(&format!("# HELP {name}{suffix} {help}\n# TYPE {name}{suffix} {kind}\n"));
        } else if !line.starts_with("# ") {
            // The classic format has no `# UNIT` and no `# EOF`.
            classic.push_str(line);
            classic.push('\n');
        }
    }

    classic
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    #[test]
    fn a_client_gets_the_format_that_it_prefers_and_otherwise_openmetrics() {
        let prometheus = "application/openmetrics-text;version=1.0.0,application/openmetrics-text;version=0.0.1;q=0.75,\
                          text/plain;version=0.0.4;q=0.5,*/*;q=0.1";
        for (accepted, format) in [
            (prometheus, Format::OpenMetrics),
            ("application/openmetrics-text", Format::OpenMetrics),
            ("Application/OpenMetrics-Text; version=1.0.0; q=0.6, */*", Format::OpenMetrics),
            ("text/plain;version=0.0.4", Format::Classic),
            ("text/plain, application/openmetrics-text;q=0.5", Format::Classic),
            ("application/openmetrics-text;q=0", Format::Classic),
            ("application/openmetrics-text;q=high", Format::Classic),
            ("text/html,application/xhtml+xml,*/*;q=0.8", Format::OpenMetrics),
            ("", Format::OpenMetrics),
        ] {
            let headers = HeaderMap::from_iter([(ACCEPT, HeaderValue::from_static(accepted))]);
            assert_eq!(Format::preferred(&headers), format, "{accepted}");
        }

        assert_eq!(Format::preferred(&HeaderMap::new()), Format::OpenMetrics, "no header");
        let mut two = HeaderMap::new();
        two.append(ACCEPT, HeaderValue::from_static("*/*"));
        two.append(ACCEPT, HeaderValue::from_static("application/openmetrics-text"));
        assert_eq!(Format::preferred(&two), Format::OpenMetrics, "two headers");
    }

    #[test]
    fn the_classic_format_has_type_and_help_at_the_names_of_the_samples() {
        let open_metrics = "# HELP a_seconds Time.\n# TYPE a_seconds counter\n# UNIT a_seconds seconds\n\
                            a_seconds_total 1.5\n# HELP build Release.\n# TYPE build info\nbuild_info{v=\"1 # 2\"} 1\n\
                            # HELP b B.\n# TYPE b histogram\nb_sum 1.0\nb_count 1\nb_bucket{le=\"+Inf\"} 1\n# EOF\n";
        let classic = "# HELP a_seconds_total Time.\n# TYPE a_seconds_total counter\na_seconds_total 1.5\n\
                       # HELP build_info Release.\n# TYPE build_info gauge\nbuild_info{v=\"1 # 2\"} 1\n\
                       # HELP b B.\n# TYPE b histogram\nb_sum 1.0\nb_count 1\nb_bucket{le=\"+Inf\"} 1\n";
        assert_eq!(Format::Classic.convert(open_metrics.into()), classic);
        assert_eq!(Format::OpenMetrics.convert(open_metrics.into()), open_metrics);
    }
}
