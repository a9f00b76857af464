use proptest::prelude::*;
use rquickjs::{Context, Function, Runtime};

use super::*;
use crate::attachments::Bases;

/// Edits a state as rules might. Two calls with the same numbers do the same to states that nothing tells apart.
const EDIT: &str = r#"(() => {
  const CONSTANT = { kept: [1] }, HIDDEN = Symbol();
  const KEYS = ['b', 'a', '10', '2', '__proto__', 'toJSON', 'é"\\', '', '\ud800'];
  const containers = (value) => (typeof value === 'object' && value !== null ? [value, ...Object.values(value).flatMap(containers)] : []);
  const put = (to, key, value) => Reflect.defineProperty(to, Array.isArray(to) ? key % (to.length + 1) : KEYS[key % KEYS.length], { value, writable: true, enumerable: true, configurable: true });
  const attempt = (edit) => { try { edit(); } catch {} };
  return (state, edits) => {
    const all = containers(state);
    for (const [kind, where, key, what] of edits) {
      const [target, other] = [all[where % all.length], all[what % all.length]];
      const values = [
        0, -0, 7, -2147483648, 2 ** 31, 0.1, 1e21, 1e-7, true, null, undefined, '', 'a"\\\n\u0001\u007f', 'é😀\u2028', 'x'.repeat(600) + key,
        [], {}, [{ b: 1, a: [2] }], CONSTANT, NaN, '\udc00', new Date(0), new Map(), Object.create(null), new Proxy({}, {}), () => 1,
        // A trace of an earlier step changes these.
        Object.is(Object.values(target)[0], -0), Reflect.ownKeys(target).length, Object.isExtensible(target), JSON.stringify(CONSTANT),
        JSON.stringify(Object.values(Object.getOwnPropertyDescriptors(target)).map((it) => it.writable)),
      ];
      if (kind < 6) put(target, key, values[what % values.length]);
      else if (kind === 6 && !containers(other).includes(target)) put(target, key, other);
      else if (kind === 7 && Array.isArray(target) && Object.isExtensible(target)) attempt(() => target.push(...target.splice(0, 1)));
      else if (kind === 8) Reflect.deleteProperty(target, Object.keys(target)[key % 3]);
      else if (kind === 9) Object.freeze(target);
      else if (kind === 11 && Array.isArray(target) && Object.isExtensible(target)) attempt(() => target.splice(key % 4, what % 3, ...[{ key }, what, []].slice(0, where % 4)));
      else if (kind === 12) Reflect.defineProperty(target, Object.keys(target)[0] ?? 0, key % 2 ? { writable: false } : { get: () => 1, enumerable: true, configurable: true });
      else if (kind === 10) Reflect.defineProperty(target, key % 2 ? HIDDEN : 'cache', { value: 1, enumerable: key % 3 === 0 });
    }
    return state;
  };
})()"#;

fn with_writer(test: impl for<'js> FnOnce(&Ctx<'js>, &mut JsonWriter<'js>)) {
    let runtime = Runtime::new().unwrap();
    Context::full(&runtime).unwrap().with(|ctx| test(&ctx, &mut JsonWriter::new(&ctx).unwrap()));
}

fn text_of(value: &Value<'_>) -> String {
    value.get().unwrap()
}

/// Writes a document. Returns what the host gets, and the attachment.
fn write<'js>(
    writer: &mut JsonWriter<'js>,
    value: &Value<'js>,
    purpose: Purpose,
) -> Option<(Value<'js>, String)> {
    let name = if purpose == Purpose::State { "state" } else { "0" };
    let (result, mut reply) = (writer.write(value, (1, name.into()), purpose)?, "{}".to_owned());
    writer.finish_call(Some(&mut reply));
    Some((result, reply))
}

proptest! {
    #[test]
    fn patches_and_copies_play_like_parsed_text(
        steps in prop::collection::vec(prop::collection::vec(prop::collection::vec(0..1_000_u32, 4), 0..4), 1..24),
    ) {
        with_writer(|ctx, writer| {
            let edit: Function<'_> = ctx.eval(EDIT).unwrap();
            let first = || ctx.json_parse(r#"{"b":[[1],{"a":{}},[],2,"c"],"2":{"a":1,"b":"c"},"a":{"b":[0],"2":1,"":[]}}"#).unwrap();
            let (mut copied, mut parsed, mut bases) = (first(), first(), Bases::default());
            for mut edits in steps {
                edits.iter_mut().for_each(|it| it[0] %= 13);
                let edited = |state| edit.call::<_, Value<'_>>((state, edits.clone())).unwrap();
                let expected = ctx.json_stringify(edited(parsed)).unwrap();
                let Some(expected) = expected.map(|it| text_of(&it)).filter(|it| it.starts_with('{')) else { return };
                let state = edited(copied);
                (parsed, copied) = (ctx.json_parse(&*expected).unwrap(), ctx.json_parse(&*expected).unwrap());
                assert_eq!(text_of(&ctx.json_stringify(state.clone()).unwrap().unwrap()), expected);
                if let Some((text, _)) = write(writer, &state, Purpose::Text) {
                    assert_eq!(text_of(&text), expected);
                }
                if let Some((_, reply)) = write(writer, &state, Purpose::View) {
                    assert_eq!(bases.detach(&mut reply.into()).unwrap().views["0"].text(), Some(&*expected));
                }
                if let Some((copy, reply)) = write(writer, &state, Purpose::State) {
                    assert_eq!(*bases.detach(&mut reply.into()).unwrap().state.unwrap().0, expected);
                    copied = copy;
                }
            }
        });
    }
}

#[test]
fn only_an_unchanged_object_keeps_its_identity() {
    with_writer(|ctx, writer| {
        let mut step = |code: &str| {
            let (copy, _) = write(writer, &ctx.eval(code).unwrap(), Purpose::State).unwrap();
            ctx.globals().set("state", copy).unwrap();
        };
        step("({ cells: [{ owner: null }, { owner: null }] })");
        step(
            "var cells = state.cells, [first, second] = cells; first.owner = 1; cells.push(second); state",
        );
        let identities = "[first, second, second].map((it, at) => state.cells[at] === it).concat(state.cells === cells)";
        assert_eq!(ctx.eval::<Vec<bool>, _>(identities).unwrap(), [false, true, false, false]);
    });
}

#[test]
fn usual_edits_of_a_large_state_give_short_patches() {
    with_writer(|ctx, writer| {
        let mut step = |code: &str| {
            let state = ctx.eval(format!("{code}; state")).unwrap();
            let (copy, reply) = write(writer, &state, Purpose::State).unwrap();
            ctx.globals().set("state", copy).unwrap();
            reply.len()
        };
        let whole = step(
            "var many = (item) => Array.from({ length: 200 }, (_, at) => item(at));
             var state = { cells: many((at) => ({ at })), deck: many(String), byId: Object.fromEntries(many((at) => [`k${at}`, at])) }",
        );
        assert!(whole > 4_000);
        for edit in [
            "state.cells[9].at = null",
            "state.cells.unshift({ at: -1 }); state.cells.pop()",
            "state.cells.shift(); state.cells.push({})",
            "state.cells = state.cells.filter((it) => it.at % 90 !== 50)",
            "state.deck.splice(0, 7)",
            "state.deck.splice(99, 0, 'a', 'b')",
            "delete state.byId.k7; state.byId.next = 1",
        ] {
            assert!(step(edit) < 80, "{edit}");
        }
    });
}

#[test]
fn what_stringify_might_write_differently_is_left_to_it() {
    with_writer(|ctx, writer| {
        for code in [
            "var it = []; it.push(it); it",
            "var it = ['x'.repeat(9999)]; for (let n = 0; n < 60; n++) it = [it, it]; it",
            "var it = []; for (let n = 0; n < 60; n++) it = [it, it]; it",
            "new Array(2 ** 32 - 1)",
            "Object.assign([1, , 3], { named: 2 })",
            "({ get drawn() { throw 1; } })",
            "Object.defineProperty({}, 'toJSON', { value: () => 1 })",
            "Object.setPrototypeOf(new Number(1), Object.prototype)",
            "Array.prototype.toJSON = () => 1; []",
        ] {
            assert!(write(writer, &ctx.eval(code).unwrap(), Purpose::Text).is_none(), "{code}");
        }
    });
}

#[test]
fn documents_of_all_battles_share_one_bound() {
    with_writer(|ctx, writer| {
        let value = ctx.eval("[1, 2, 3]").unwrap();
        writer.values = VALUES_MAX - 4;
        for (battle, is_written) in [(1, true), (1, true), (2, false)] {
            assert_eq!(
                writer.write(&value, (battle, "0".into()), Purpose::Text).is_some(),
                is_written
            );
            assert_eq!(writer.values, VALUES_MAX - 1);
        }
        writer.forget(1);
        assert!(writer.write(&value, (2, "0".into()), Purpose::Text).is_some());
    });
}

#[test]
fn object_of_a_known_shape_is_read_again_after_any_change() {
    for change in [
        "cell.b = 3",
        "cell.c = 3",
        "delete cell.a",
        "delete cell.a; cell.a = 1",
        "Object.defineProperty(cell, 'a', { get: () => 7 })",
        "Object.defineProperty(cell, 'a', { enumerable: false })",
        "Object.setPrototypeOf(cell, { toJSON: () => 7 })",
        "state[1] = Object.assign(Object.setPrototypeOf(new Number(7), Object.prototype), cell)",
    ] {
        with_writer(|ctx, writer| {
            let state = ctx.eval("var cell = { a: 1, b: 2 }, state = [{ ...cell }, cell]; state");
            let state: Value<'_> = state.unwrap();
            write(writer, &state, Purpose::Text).unwrap();
            ctx.eval::<Value<'_>, _>(change).unwrap();
            let expected = text_of(&ctx.json_stringify(state.clone()).unwrap().unwrap());
            let written = write(writer, &state, Purpose::Text).map(|(text, _)| text_of(&text));
            assert!(written.as_ref().is_none_or(|it| *it == expected), "{change}: {written:?}");
            assert_eq!(written.is_some(), !change.contains("Object."), "{change}");
        });
    }
}
