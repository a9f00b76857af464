//! Passes over the plain objects and arrays of a state, without running any code of the rules.

use std::collections::hash_map::Entry;
use std::rc::Rc;

use indexmap::IndexMap;
use rquickjs::{Object, Result, Value};
use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::Value as Json;
use serverv2_objects::{Keys, Layout, Reader, address_of, flattened};

/// An object at its first place.
struct Found<'js> {
    value: Value<'js>,
    place: Place,
    keys: Option<Rc<Keys<'js>>>,
}

/// The number of a parent, and that of its member.
type Place = (usize, usize);

/// Returns the paths of each object that is in several places, as JSON. `None` unless the value is plain data, so that its own
/// JSON shows everything else. `survey` in contract.js does the same for any value.
pub(super) fn links<'js>(reader: &Reader<'js>, root: &Value<'js>) -> Result<Option<String>> {
    if !root.is_object() || reader.inherits_to_json()? {
        return Ok(None);
    }
    let mut objects = vec![Found { value: root.clone(), place: (0, 0), keys: None }];
    let mut numbers = FxHashMap::from_iter([(address_of(root), 0)]);
    let mut further = IndexMap::<usize, Vec<Place>>::new();
    let (mut values, mut checked_keys, mut at) = (Vec::new(), FxHashSet::default(), 0);
    while at < objects.len() {
        let Some(Layout { keys, .. }) = reader.read(&objects[at].value, &mut values)? else {
            return Ok(None);
        };
        if let Some(keys) = keys.as_ref().filter(|it| checked_keys.insert(Rc::as_ptr(it))) {
            for index in 0..values.len() {
                if !keys.name(index)?.is_string() {
                    return Ok(None);
                }
            }
        }
        for (index, value) in values.drain(..).enumerate() {
            if !value.is_object() {
                if is_json(&value) || value.is_undefined() && keys.is_some() {
                    continue;
                }
                return Ok(None);
            }
            match numbers.entry(address_of(&value)) {
                Entry::Occupied(it) => further.entry(*it.get()).or_default().push((at, index)),
                Entry::Vacant(it) => {
                    it.insert(objects.len());
                    objects.push(Found { value, place: (at, index), keys: None });
                }
            }
        }
        objects[at].keys = keys;
        at += 1;
    }
    let paths = |(&number, places): (&usize, &Vec<Place>)| {
        let all = [objects[number].place].into_iter().chain(places.iter().copied());
        all.map(|place| path_to(&objects, place)).collect::<Option<Vec<_>>>()
    };
    // Only a cycle leads to the root again.
    let all = further.iter().map(paths).collect::<Option<Vec<_>>>();
    Ok(all.filter(|_| !further.contains_key(&0)).map(|it| Json::from(it).to_string()))
}

fn is_json(scalar: &Value<'_>) -> bool {
    scalar
        .as_number()
        .map_or_else(|| scalar.is_string() || scalar.is_bool() || scalar.is_null(), f64::is_finite)
}

/// Returns `None` if a key has an unpaired surrogate.
fn path_to(objects: &[Found<'_>], (mut parent, mut index): Place) -> Option<Vec<Json>> {
    let mut path = Vec::new();
    loop {
        path.push(match &objects[parent].keys {
            Some(keys) => keys.name(index).ok()?.get::<String>().ok()?.into(),
            None => index.into(),
        });
        if parent == 0 {
            path.reverse();
            return Some(path);
        }
        (parent, index) = objects[parent].place;
    }
}

/// Replaces each concatenated string with a [flat one](flattened). It skips instances and frozen objects.
pub(super) fn flatten<'js>(reader: &Reader<'js>, root: &Value<'js>) -> Result<()> {
    let (mut seen, mut values) = (FxHashSet::default(), Vec::new());
    let mut objects: Vec<Object<'js>> = root.as_object().cloned().into_iter().collect();
    while let Some(object) = objects.pop() {
        values.clear();
        let Some(Layout { keys, is_mutable }) = reader.read(&object, &mut values)? else {
            continue;
        };
        for (index, value) in (0_u32..).zip(&values) {
            if let Some(inner) = value.as_object() {
                objects.extend(seen.insert(address_of(value)).then(|| inner.clone()));
            } else if let Some(flat) = flattened(value)?.filter(|_| is_mutable) {
                match &keys {
                    Some(keys) => object.set(keys.name(index as usize)?, flat)?,
                    None => object.set(index, flat)?,
                }
            }
        }
    }
    Ok(())
}
