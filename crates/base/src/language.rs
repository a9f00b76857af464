//! The language of the texts that players see.
//!
//! The protocol defines its texts in Chinese, and the code uses those. A text is translated where it leaves the server,
//! if the client has asked for English. `language/english.txt` holds the translations, and `tests/js/language.test.mjs`
//! checks that none is missing.

use std::borrow::Cow;
use std::sync::LazyLock;

/// Pairs of a Chinese and an English text. `{}` stands for a value, which is not translated.
static ENGLISH: LazyLock<Vec<(&str, &str)>> = LazyLock::new(|| {
    let lines = include_str!("language/english.txt").lines();
    lines.filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once(" = ")).collect()
});

/// The only Chinese text that is sent as part of another: the list of a team's errors has it once for each pet.
const TEAM_ERROR: &str = "学习力总和不能超过510";

/// A language that a client can ask for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Language {
    /// The language of clients that do not ask.
    #[default]
    Chinese,
    /// The language of clients that ask for any other than Chinese.
    English,
}

impl Language {
    /// Reads the language tag in a URL's `lang` parameter. `Accept-Language` does not count, because browsers also send
    /// it for pages that expect the Chinese texts.
    pub fn from_query(query: Option<&str>) -> Self {
        let tag = query.unwrap_or_default().split('&').find_map(|pair| pair.strip_prefix("lang="));
        let primary = tag.and_then(|tag| tag.split(['-', '_']).next()).unwrap_or_default();
        if primary.is_empty() || primary.eq_ignore_ascii_case("zh") {
            Self::Chinese
        } else {
            Self::English
        }
    }

    /// Translates a fixed text. An unknown text is returned unchanged.
    pub fn text(self, text: &str) -> &str {
        if self == Self::Chinese {
            return text;
        }
        ENGLISH.iter().find(|pair| pair.0 == text).map_or(text, |pair| pair.1)
    }

    /// Translates a text that may contain values. An unknown text is returned unchanged.
    pub fn translate(self, text: &str) -> Cow<'_, str> {
        if self == Self::Chinese || text.is_ascii() {
            return Cow::Borrowed(text);
        }
        let found = ENGLISH.iter().find_map(|(chinese, english)| fill(chinese, english, text));
        Cow::Owned(found.unwrap_or_else(|| text.replace(TEAM_ERROR, self.text(TEAM_ERROR))))
    }
}

/// If `text` matches the pattern `from`, returns the pattern `to` with the same values in the same order.
fn fill(from: &str, to: &str, text: &str) -> Option<String> {
    let mut parts = from.split("{}").zip(to.split("{}")).peekable();
    let (start, translated) = parts.next()?;
    let mut rest = text.strip_prefix(start)?;
    let mut filled = translated.to_owned();
    while let Some((part, translated)) = parts.next() {
        let (value, after) = match parts.peek() {
            Some(_) => rest.split_once(part)?,
            None => (rest.strip_suffix(part)?, ""),
        };
        filled.push_str(value);
        filled.push_str(translated);
        rest = after;
    }
    rest.is_empty().then_some(filled)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_lang_parameter_selects_english() {
        for query in ["", "lang=", "lang=zh", "lang=ZH-tw", "lang=zh_CN", "slang=en", "a=lang=en"] {
            assert_eq!(Language::from_query(Some(query)), Language::Chinese, "{query}");
        }
        for query in ["lang=en", "a=1&lang=en-GB&b=2", "lang=de"] {
            assert_eq!(Language::from_query(Some(query)), Language::English, "{query}");
        }
        assert_eq!(Language::from_query(None), Language::Chinese);
    }

    #[test]
    fn every_text_is_translated_with_its_values() {
        for (chinese, english) in ENGLISH.iter() {
            let (chinese, english) = (chinese.replace("{}", "值"), english.replace("{}", "值"));
            assert_eq!(Language::English.translate(&chinese), english);
            assert_eq!(Language::Chinese.translate(&chinese), chinese);
        }
    }

    #[test]
    fn values_and_unknown_texts_are_kept() {
        for (text, expected) in [
            ("已被封禁至 noon：玩家不存在：{}", "Banned until noon: 玩家不存在：{}"),
            ("玩家不存在吗", "玩家不存在吗"),
            (
                "a, 学习力总和不能超过510, 学习力总和不能超过510",
                "a, EVs must not total more than 510, EVs must not total more than 510",
            ),
        ] {
            assert_eq!(Language::English.translate(text), expected);
        }
    }
}
