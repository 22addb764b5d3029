//! Edits a scenario file. Unchanged fields and steps keep their formatting and their comments.

use timeline::source::Source;

use super::planned::PlannedStep;
use super::yaml::{Fields, Yaml, comment_lines};
use super::{Scenario, writing};
use crate::Error;

#[derive(Clone, Debug)]
pub struct Document {
    text: String,
    fields: Fields,
    /// The user's steps.
    pub steps: Vec<PlannedStep>,
    pub actions: Vec<PlannedStep>,
}

impl Document {
    /// Prepares the file of a parsed scenario for a single run: it fills in the values of `--with`, and removes `repeat` and `sweep`.
    pub fn new(source: &Source, scenario: &Scenario) -> Result<Self, Error> {
        let fields = Yaml::parse(&source.text)?.into_fields();
        let mut document = Self { text: source.text.clone(), fields, steps: Vec::new(), actions: Vec::new() };
        let read = |step: &Yaml| PlannedStep::read(step, &scenario.parameters, &scenario.values);
        document.steps = document.items("steps").iter().map(read).collect();
        document.actions = document.items("actions").iter().map(read).collect();
        if !source.with.is_empty() {
            let mut with = document.fields.get("with").cloned().map(Yaml::into_fields).unwrap_or_default();
            with.extend(source.with.iter().map(|(name, value)| (name.clone(), value.clone().into())));
            document.set("with", Some(Yaml::Map(with)));
        }
        document.set("repeat", None);
        document.set("sweep", None);
        Ok(document)
    }

    pub fn field(&self, name: &str) -> Option<&Yaml> {
        self.fields.get(name)
    }

    pub fn items(&self, field: &str) -> &[Yaml] {
        self.field(field).map_or(&[], Yaml::items)
    }

    /// Returns the scenario's text with the given steps and seed. The fields in `further` replace those with the same names.
    pub fn text_with(&self, steps: &[PlannedStep], seed: u64, further: &Fields) -> String {
        let mut edited = self.clone();
        let originals: Vec<_> = steps.iter().map(|step| step.typed.as_ref().map(|typed| &typed.step)).collect();
        edited.replace("steps", Some(writing::steps(steps)), &originals);
        for (name, value) in further {
            edited.set(name, Some(value.clone()));
        }
        edited.set("seed", Some(Yaml::Bare(seed.to_string())));
        edited.text
    }

    pub fn set(&mut self, name: &str, value: Option<Yaml>) {
        self.replace(name, value, &[]);
    }

    /// Sets or removes a top-level field. If the field shares its lines with others, the whole text is rewritten. `originals` are
    /// the items of a list before the change.
    fn replace(&mut self, name: &str, value: Option<Yaml>, originals: &[Option<&Yaml>]) {
        if self.fields.get(name) == value.as_ref() {
            return;
        }
        let lines: Vec<String> = self.text.lines().map(|line| format!("{line}\n")).collect();
        let start = lines.iter().position(|line| line.starts_with(&format!("{name}:"))).unwrap_or(lines.len());
        let next = (start + 1..lines.len()).find(|index| lines[*index].starts_with(char::is_alphabetic));
        // The comment above the next field stays.
        let last = (start..next.unwrap_or(lines.len())).rfind(|index| !lines[*index].starts_with(['#', '\n']));
        let end = last.map_or(start, |last| last + 1);

        let of_list =
            value.as_ref().and_then(|value| list_text(&lines[start..end], self.items(name), value.items(), originals));
        let field = Fields::from_iter(value.map(|value| (name.to_owned(), value)));
        let on_new_lines = comment_lines(&lines[start..end].concat(), "") + &writing::to_text(&[], &field);
        let new_texts = of_list.into_iter().chain([on_new_lines]);
        self.fields.remove(name);
        self.fields.extend(field);
        let mut edits = new_texts.map(|new| lines[..start].concat() + &new + &lines[end..].concat());
        let edited = edits.find(|text| Yaml::parse(text).is_ok_and(|found| found.into_fields() == self.fields));
        self.text = edited.unwrap_or_else(|| comment_lines(&self.text, "") + &writing::to_text(&[], &self.fields));
    }
}

/// Serializes a list field. An item from `old_lines` keeps its comments and, if unchanged, its text.
///
/// `old_values` holds the parsed old items, because an item with a YAML alias cannot be parsed on its own.
fn list_text(old_lines: &[String], old_values: &[Yaml], items: &[Yaml], originals: &[Option<&Yaml>]) -> Option<String> {
    let (head, mut rest) = old_lines.split_first()?;
    let is_comment = |line: &String| line.trim().is_empty() || line.trim_start().starts_with('#');
    let (indent, _) = rest.iter().find(|line| !is_comment(line))?.split_once('-')?;
    let begins_with = |line: &String, mark: char| line.strip_prefix(indent).unwrap_or(line).starts_with(mark);
    let mut old_values = old_values.iter();
    let mut old_items = Vec::new();
    while let Some(dash) = rest.iter().rposition(|line| begins_with(line, '-')) {
        let above =
            rest[..dash].iter().rev().take_while(|line| begins_with(line, '#') || line.trim().is_empty()).count();
        old_items.push((old_values.next_back()?, rest[dash - above..dash].concat(), rest[dash..].concat()));
        rest = &rest[..dash - above];
    }
    let mut text = head.clone();
    for (index, item) in items.iter().enumerate() {
        let original = originals.get(index).copied().flatten().unwrap_or(item);
        let found = old_items.iter().rposition(|(value, ..)| *value == original);
        let (comment, lines) = found.map(|at| old_items.remove(at)).map(|(_, comment, lines)| (comment, lines)).unzip();
        text.extend(comment);
        text += &match lines {
            Some(lines) if item == original => lines,
            lines => comment_lines(&lines.unwrap_or_default(), indent) + indent + &writing::item_line(item),
        };
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document(text: &str) -> Document {
        Document {
            text: text.to_owned(),
            fields: Yaml::parse(text).unwrap().into_fields(),
            steps: Vec::new(),
            actions: Vec::new(),
        }
    }

    #[test]
    fn only_the_lines_of_the_field_change() {
        for (text, expected) in [
            (
                "a: 1.10 # x\nsteps:\n- b\n# y\n- c\n\n# z\nrest: 1s",
                "a: 1.10 # x\nsteps:\n- {do: d}\n\n# z\nrest: 1s\n",
            ),
            ("'steps': [b]\n", "steps:\n- {do: d}\n"),
            ("a: b\nsteps: [] # x\n", "a: b\n# x\nsteps:\n- {do: d}\n"),
            ("a: &a d\nsteps:\n- b\n# x\n- do: *a # y\n", "a: &a d\nsteps:\n# x\n- do: *a # y\n"),
            ("a: |\n  steps: b\n", "a: |\n  steps: b\nsteps:\n- {do: d}\n"),
            ("{rest: 1s,\nsteps: []}", "steps:\n- {do: d}\nrest: 1s\n"),
            ("steps: # x\n  # y\n  - b\n  # z\n  - do: 'd' # w\n  - c\n", "steps: # x\n  # z\n  - do: 'd' # w\n"),
            ("steps:\n- &a {b: 1, c: 2}\ne: {c: 03, <<: *a}\n", "steps:\n- {do: d}\ne: {b: 1, c: 03}\n"),
        ] {
            let mut document = document(text);
            document.set("steps", Some(serde_json::json!([{"do": "d"}]).into()));
            assert_eq!(document.text, expected);
        }
    }

    #[test]
    fn rewritten_scenario_keeps_quoting() {
        for word in
            ["0644", "1.10", "1e3", "12e4567", "0x1F", "1_000", "+1", "no", "True", "\"7\"", "99999999999999999999"]
        {
            let step = format!("do: [exec, a-0, \"--\", echo, {word}], prints: {word}}}");
            let text = format!("{{with: {{a: {word}, b: c}}, steps: [{{{step}]}}");
            let source = Source { text, with: [("b".to_owned(), "1.50".to_owned())].into(), ..Source::default() };
            let document = Document::new(&source, &Scenario::parse(&source, &[].into()).unwrap()).unwrap();
            let saved = document.text_with(&[document.steps[0].clone().at_ms(0)], 1, &Fields::new());
            assert_eq!(saved, format!("with: {{a: {word}, b: \"1.50\"}}\nsteps:\n- {{at: 0s, {step}\nseed: 1\n"));
            let read = Scenario::from_text(&saved).unwrap().steps.remove(0);
            assert_eq!([&read.words[4], &read.prints.unwrap()], [word.trim_matches('"'); 2]);
        }
    }

    #[test]
    fn an_action_can_be_read_as_a_step() {
        let text =
            "{steps: [], with: {a: b}, pick: {p: {pod: {}}}, actions: [{name: c, do: 'exec {p} -- {a}', retry: 1s}]}";
        let scenario = Scenario::from_text(text).unwrap();
        let document = Document::new(&Source { text: text.to_owned(), ..Source::default() }, &scenario).unwrap();
        let picked = [("p".to_owned(), "db-1".to_owned())].into();
        let step = scenario.read_step(&document.actions[0], scenario.actions[0].place, &picked).unwrap();
        assert_eq!(step.words, ["exec", "db-1", "--", "b"]);
        assert_eq!(step.retry_ms, Some(1_000));
    }

    #[test]
    fn a_changed_step_keeps_its_comments() {
        let source =
            Source { text: "steps:\n# why\n- at: 9s # late\n  do: get pods\n".to_owned(), ..Source::default() };
        let document = Document::new(&source, &Scenario::from_text(&source.text).unwrap()).unwrap();
        let saved = document.text_with(&[document.steps[0].clone().at_ms(2_000)], 1, &Fields::new());
        assert_eq!(saved, "steps:\n# why\n# late\n- {at: 2s, do: get pods}\nseed: 1\n");
    }
}
