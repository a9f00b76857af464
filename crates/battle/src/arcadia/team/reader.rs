//! Parses a `PlayerSchema` field by field, and collects the validation messages that clients show.

use serde_json::{Map, Value};
use serverv2_machine::{NanoId, PlayerId};

use super::{Gender, MAX_HP_MAX, NAME_CHARS_MAX, Nature, PETS_MAX, Pet, SKILLS_MAX, StatPoints};
use crate::arcadia::view::Number;

/// Maximum number of messages in one rejection. Further ones are dropped. A six-pet team with every field invalid has
/// fewer.
pub(super) const MESSAGES_MAX: usize = 300;
/// Maximum sum of a pet's effort values.
const EVS_SUM_MAX: f64 = 510.0;

/// A parsed pet and the id that the client gave it, if any.
type PetDraft = (Option<NanoId>, Pet);

/// Parser that accumulates validation messages. Each method returns `None` if it added one.
pub(super) struct TeamParser {
    pub(super) messages: Vec<String>,
}

impl TeamParser {
    fn fail<T>(&mut self, message: impl Into<String>) -> Option<T> {
        if self.messages.len() < MESSAGES_MAX {
            self.messages.push(message.into());
        }
        None
    }

    /// Parses all fields before unwrapping any, so that all messages are collected.
    pub(super) fn team(
        &mut self,
        value: Option<&Value>,
    ) -> Option<(String, Option<PlayerId>, Vec<PetDraft>)> {
        let object = self.object(value)?;
        let name = self.name(object);
        let id = self.id(object);
        let pets = self.list(object.get("team"), 1, PETS_MAX, |reader, pet| reader.pet(pet));
        Some((name?, id?.map(PlayerId), pets?))
    }

    fn pet(&mut self, value: &Value) -> Option<PetDraft> {
        let object = self.object(Some(value))?;
        let name = self.name(object);
        let id = self.id(object);
        let species = self.text(object.get("species"));
        let species = species.and_then(|species| {
            if species.starts_with("pet_") { Some(species) } else { self.fail("Invalid") }
        });
        let level = self.integer(object.get("level"), 1, 100);
        let evs = self.points(object.get("evs"), 255, Some(EVS_SUM_MAX));
        let ivs = self.points(object.get("ivs"), 31, None);
        let nature = self.one_of(object.get("nature"), Nature::NAMES);
        let skills = self.list(object.get("skills"), 0, SKILLS_MAX, |reader, skill| {
            reader.text(Some(skill)).map(str::to_owned)
        });
        let gender = self.if_present(object, "gender", |reader, value| {
            reader.one_of(Some(value), Gender::NAMES)
        });
        let height = self.if_present(object, "height", |reader, value| reader.number(Some(value)));
        let weight = self.if_present(object, "weight", |reader, value| reader.number(Some(value)));
        let max_hp = self.if_present(object, "maxHp", Self::max_hp);
        let ability = self.if_present(object, "ability", |reader, value| reader.text(Some(value)));
        let emblem = self.if_present(object, "emblem", |reader, value| reader.text(Some(value)));
        let id = id?;
        let pet = Pet {
            name: name?,
            // Placeholder, replaced by a unique id once all pets are parsed.
            id: id.unwrap_or_else(|| NanoId::from_entropy(&[0; 32])),
            species: species?.to_owned(),
            level: level?,
            evs: evs?,
            ivs: ivs?,
            nature: nature?,
            skills: skills?,
            gender: gender?,
            height: height?.map(Number),
            weight: weight?.map(Number),
            max_hp: max_hp?,
            ability: ability?.map(str::to_owned),
            emblem: emblem?.map(str::to_owned),
        };
        Some((id, pet))
    }

    fn if_present<'v, T>(
        &mut self,
        object: &'v Map<String, Value>,
        key: &str,
        read: impl FnOnce(&mut Self, &'v Value) -> Option<T>,
    ) -> Option<Option<T>> {
        match object.get(key) {
            None => Some(None),
            Some(value) => read(self, value).map(Some),
        }
    }

    fn wrong_type<T>(&mut self, expected: &str, value: Option<&Value>) -> Option<T> {
        let received = match value {
            None => return self.fail("Required"),
            Some(Value::Null) => "null",
            Some(Value::Bool(_)) => "boolean",
            Some(Value::Number(_)) => "number",
            Some(Value::String(_)) => "string",
            Some(Value::Array(_)) => "array",
            Some(Value::Object(_)) => "object",
        };
        self.fail(format!("Expected {expected}, received {received}"))
    }

    fn object<'v>(&mut self, value: Option<&'v Value>) -> Option<&'v Map<String, Value>> {
        match value {
            Some(Value::Object(object)) => Some(object),
            value => self.wrong_type("object", value),
        }
    }

    fn text<'v>(&mut self, value: Option<&'v Value>) -> Option<&'v str> {
        match value {
            Some(Value::String(text)) => Some(text),
            value => self.wrong_type("string", value),
        }
    }

    fn name(&mut self, object: &Map<String, Value>) -> Option<String> {
        let name = self.text(object.get("name"))?;
        match name.chars().count() {
            0 => self.fail("String must contain at least 1 character(s)"),
            1..=NAME_CHARS_MAX => Some(name.to_owned()),
            _ => self.fail(format!("String must contain at most {NAME_CHARS_MAX} character(s)")),
        }
    }

    fn id(&mut self, object: &Map<String, Value>) -> Option<Option<NanoId>> {
        self.if_present(object, "id", |reader, value| {
            let text = reader.text(Some(value))?;
            text.parse().ok().or_else(|| reader.fail("Invalid nanoid"))
        })
    }

    fn number(&mut self, value: Option<&Value>) -> Option<f64> {
        match value.and_then(Value::as_f64) {
            Some(number) => Some(number),
            None => self.wrong_type("number", value),
        }
    }

    fn integer(&mut self, value: Option<&Value>, min: u32, max: u32) -> Option<u32> {
        let number = self.number(value)?;
        self.in_range(number, min, max)
    }

    fn in_range(&mut self, number: f64, min: u32, max: u32) -> Option<u32> {
        let before = self.messages.len();
        if number.trunc() != number {
            self.fail::<()>("Expected integer, received float");
        }
        if number < f64::from(min) {
            self.fail::<()>(format!("Number must be greater than or equal to {min}"));
        }
        if number > f64::from(max) {
            self.fail::<()>(format!("Number must be less than or equal to {max}"));
        }
        // The cast is exact, because the number is an integer within `u32` bounds.
        (self.messages.len() == before).then_some(number as u32)
    }

    fn max_hp(&mut self, value: &Value) -> Option<u32> {
        let number = self.number(Some(value))?;
        if number <= 0.0 {
            if number.trunc() != number {
                self.fail::<()>("Expected integer, received float");
            }
            return self.fail("Number must be greater than 0");
        }
        // A value between 0 and 1 already fails the integer check, so a lower bound of 1 would only add a redundant
        // message.
        self.in_range(number, 0, MAX_HP_MAX)
    }

    /// Parses the six stat values. The sum is checked whenever it can be computed, even if a value is out of range.
    fn points(
        &mut self,
        value: Option<&Value>,
        max: u32,
        sum_max: Option<f64>,
    ) -> Option<StatPoints> {
        let object = self.object(value)?;
        let mut sum = Some(0.0);
        let mut read = |key| {
            let number = self.number(object.get(key));
            sum = sum.zip(number).map(|(sum, number)| sum + number);
            self.in_range(number?, 0, max)
        };
        let [hp, atk, def, spa, spd, spe] =
            ["hp", "atk", "def", "spa", "spd", "spe"].map(&mut read);
        if sum.zip(sum_max).is_some_and(|(sum, sum_max)| sum > sum_max) {
            return self.fail("学习力总和不能超过510");
        }
        Some(StatPoints { hp: hp?, atk: atk?, def: def?, spa: spa?, spd: spd?, spe: spe? })
    }

    fn one_of<T: Copy>(&mut self, value: Option<&Value>, names: &[(&str, T)]) -> Option<T> {
        let expected = || {
            let quoted: Vec<_> = names.iter().map(|(name, _)| format!("'{name}'")).collect();
            quoted.join(" | ")
        };
        let Some(Value::String(text)) = value else {
            return self.wrong_type(&expected(), value);
        };
        if let Some((_, found)) = names.iter().find(|(name, _)| name == text) {
            return Some(*found);
        }
        let received: String = text.chars().take(NAME_CHARS_MAX).collect();
        let expected = expected();
        self.fail(format!("Invalid enum value. Expected {expected}, received '{received}'"))
    }

    fn list<'v, T>(
        &mut self,
        value: Option<&'v Value>,
        min: usize,
        max: usize,
        mut read: impl FnMut(&mut Self, &'v Value) -> Option<T>,
    ) -> Option<Vec<T>> {
        let Some(Value::Array(values)) = value else {
            return self.wrong_type("array", value);
        };
        let before = self.messages.len();
        if values.len() < min {
            self.fail::<()>(format!("Array must contain at least {min} element(s)"));
        }
        if values.len() > max {
            self.fail::<()>(format!("Array must contain at most {max} element(s)"));
        }
        let mut items = Vec::new();
        for value in values {
            // Stop at the message limit, because further errors could not be reported.
            if self.messages.len() >= MESSAGES_MAX {
                break;
            }
            let item = read(self, value);
            if items.len() < max {
                items.extend(item);
            }
        }
        (self.messages.len() == before).then_some(items)
    }
}
