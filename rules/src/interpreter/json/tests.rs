use proptest::prelude::*;
use rquickjs::{Context, Runtime};

use super::*;

/// Edits a state as rules might. Two calls with the same numbers do the same to states that nothing tells apart.
const EDIT: &str = r#"(() => {
  const CONSTANT = { kept: [1] }, HIDDEN = Symbol();
  const KEYS = ['b', 'a', '10', '2', '__proto__', 'toJSON', 'é"\\', '', '\ud800'];
  const containers = (value) => (typeof value === 'object' && value !== null ? [value, ...Object.values(value).flatMap(containers)] : []);
  const put = (to, key, value) => Reflect.defineProperty(to, Array.isArray(to) ? key % (to.length + 1) : KEYS[key % KEYS.length], { value, writable: true, enumerable: true, configurable: true });
  return (state, edits) => {
    const all = containers(state);
    for (const [kind, where, key, what] of edits) {
      const [target, other] = [all[where % all.length], all[what % all.length]];
      const values = [
        0, -0, 7, -2147483648, 2 ** 31, 0.1, 1e21, 1e-7, true, null, undefined, '', 'a"\\\n\u0001\u007f', 'é😀\u2028', 'x'.repeat(600) + key,
        [], {}, [{ b: 1, a: [2] }], CONSTANT, NaN, '\udc00', new Date(0), new Map(), Object.create(null), new Proxy({}, {}), () => 1,
        // A trace of an earlier step changes these.
        Object.is(Object.values(target)[0], -0), Reflect.ownKeys(target).length, Object.isExtensible(target), JSON.stringify(CONSTANT),
      ];
      if (kind < 6) put(target, key, values[what % values.length]);
      else if (kind === 6 && !containers(other).includes(target)) put(target, key, other);
      else if (kind === 7 && Array.isArray(target) && Object.isExtensible(target)) target.push(...target.splice(0, 1));
      else if (kind === 8) Reflect.deleteProperty(target, Object.keys(target)[key % 3]);
      else if (kind === 9) Object.freeze(target);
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

proptest! {
    #[test]
    fn copies_play_like_parsed_text(
        steps in prop::collection::vec(prop::collection::vec(prop::collection::vec(0..1_000_u32, 4), 0..4), 1..24),
    ) {
        with_writer(|ctx, writer| {
            let edit: Function<'_> = ctx.eval(EDIT).unwrap();
            let first = || ctx.json_parse(r#"{"b":[[1],{"a":{}},[]],"a":{"b":[0]}}"#).unwrap();
            let (mut copied, mut parsed) = (first(), first());
            for mut edits in steps {
                edits.iter_mut().for_each(|it| it[0] %= 11);
                let edited = |state| edit.call::<_, Value<'_>>((state, edits.clone())).unwrap();
                let expected = ctx.json_stringify(edited(parsed)).unwrap();
                let Some(expected) = expected.map(|it| text_of(&it)).filter(|it| it.starts_with('{')) else { return };
                let state = edited(copied);
                parsed = ctx.json_parse(&*expected).unwrap();
                if let Some(text) = writer.write(&state).unwrap() {
                    assert_eq!(text_of(&text), expected);
                }
                let reference = ctx.json_stringify(state.clone()).unwrap().unwrap();
                let (text, copy) = writer.copy(1, state).unwrap().unwrap_or_else(|| {
                    (reference.clone().into_value(), ctx.json_parse(text_of(&reference)).unwrap())
                });
                assert_eq!(text_of(&text), expected);
                copied = copy;
            }
        });
    }
}

#[test]
fn only_an_unchanged_object_keeps_its_identity() {
    with_writer(|ctx, writer| {
        let mut step = |code: &str| {
            let (_, copy) = writer.copy(1, ctx.eval(code).unwrap()).unwrap().unwrap();
            ctx.globals().set("state", copy).unwrap();
        };
        step("({ cells: [{ owner: null }, { owner: null }] })");
        step(
            "var cells = state.cells, [first, second] = cells; first.owner = 1; cells.reverse(); state",
        );
        let identities =
            "[state.cells[0] === second, state.cells[1] === first, state.cells === cells]";
        assert_eq!(ctx.eval::<Vec<bool>, _>(identities).unwrap(), [true, false, false]);
    });
}

#[test]
fn cycle_and_explosion_are_left_to_stringify() {
    with_writer(|ctx, writer| {
        for code in [
            "var it = []; it.push(it); it",
            "var it = ['x'.repeat(9999)]; for (let n = 0; n < 60; n++) it = [it, it]; it",
            "new Array(2 ** 32 - 1)",
        ] {
            assert!(writer.write(&ctx.eval(code).unwrap()).unwrap().is_none(), "{code}");
        }
    });
}
