//! Helm reads every file below a chart, and fails at the sockets of a cluster there.

use std::path::Path;

use crate::helmignore::{FILE_NAME, Helmignore};

/// A warning if the data directory is in a chart whose `.helmignore` does not name it.
pub(super) fn warning(data_dir: &Path) -> Option<String> {
    let data_dir = data_dir.canonicalize().ok()?;
    let chart = data_dir.ancestors().skip(1).find(|dir| dir.join("Chart.yaml").exists())?;
    let advice = advice_to_ignore(chart, &data_dir)?;
    Some(format!("warning: Helm cannot read a chart with a cluster in it: {advice}"))
}

/// The change that makes Helm ignore a directory in a chart, unless it does so already. Both paths are absolute.
pub fn advice_to_ignore(chart: &Path, dir: &Path) -> Option<String> {
    let inner = dir.strip_prefix(chart).ok()?;
    // Helm reports an invalid file by itself.
    let is_ignored = Helmignore::of_chart(chart).ok()?.ignores(inner, true);
    (!is_ignored).then(|| format!("add the line {}/ to {}", inner.display(), chart.join(FILE_NAME).display()))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_cluster_in_a_chart_must_be_in_its_helmignore() {
        let chart = tempfile::tempdir().unwrap();
        let data_dir = chart.path().join("tests/.holdfast");
        fs::create_dir_all(&data_dir).unwrap();
        assert_eq!(warning(&data_dir), None);
        fs::write(chart.path().join("Chart.yaml"), "").unwrap();
        assert!(warning(&data_dir).unwrap().contains("add the line tests/.holdfast/ to"));
        for (text, is_ignored) in [
            ("\n# .holdfast\n/\n", false),
            (".git/\n.holdfast/\n", true),
            ("/tests", true),
            ("\u{feff}.hold*\r\n", true),
            ("/.holdfast", false),
            ("tests/.holdfast/", true),
        ] {
            fs::write(chart.path().join(".helmignore"), text).unwrap();
            assert_eq!(warning(&data_dir).is_none(), is_ignored, "{text}");
        }
    }
}
