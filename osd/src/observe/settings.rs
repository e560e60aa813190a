//! The output of `config show` and `config diff`.

use serde_json::{Map, Value, json};
use types::options::{self, Kind, Settings};

/// Every option with its value.
pub fn show(settings: &Settings) -> Map<String, Value> {
    let pairs = settings.names().into_iter();
    pairs.filter_map(|name| Some((name.to_owned(), Value::from(settings.get(name)?)))).collect()
}

/// What was given by anyone: default, each source, and the value that counts.
pub fn diff(settings: &Settings) -> Map<String, Value> {
    let mut out = Map::new();
    for name in settings.names() {
        let given: Vec<_> = settings.given(name).collect();
        let Some((_, last)) = given.first() else { continue };
        let option = options::find(name);
        let value = |text: &str| {
            let number = || text.parse::<u64>().ok().map(Value::from);
            match option.map_or(Kind::Text, |option| option.kind) {
                Kind::Bool => json!(text == "true"),
                Kind::Text | Kind::Uuid | Kind::Level => json!(text),
                _ => number()
                    .or_else(|| Some(json!(text.parse::<f64>().ok()?)))
                    .unwrap_or(json!(text)),
            }
        };
        let mut of = Map::new();
        of.insert("default".into(), value(option.map_or("", |option| option.default)));
        for (source, text) in given.iter().rev() {
            of.insert((*source).into(), value(text));
        }
        of.insert("final".into(), value(last));
        out.insert(name.into(), Value::Object(of));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use types::options::By;

    fn options(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect()
    }

    #[test]
    fn a_difference_shows_every_source() {
        let name = "osd_op_history_size";
        let mut settings = Settings::new(By::OSD, &options(&[(name, "5"), ("other", "x")]));
        settings.follow(&options(&[(name, "4")]));
        settings.set(name, "6").unwrap();
        let all = json!({"default": 20, "mon": 4, "file": 5, "override": 6, "final": 6});
        assert_eq!(diff(&settings)[name], all);
        assert_eq!(settings.number(name), 6);
        assert_eq!(show(&settings)["osd_op_complaint_time"], "30.000000");
    }
}
