"use strict";
var __defProp = Object.defineProperty;
var __getOwnPropDesc = Object.getOwnPropertyDescriptor;
var __getOwnPropNames = Object.getOwnPropertyNames;
var __hasOwnProp = Object.prototype.hasOwnProperty;
var __export = (target, all) => {
  for (var name in all)
    __defProp(target, name, { get: all[name], enumerable: true });
};
var __copyProps = (to, from, except, desc) => {
  if (from && typeof from === "object" || typeof from === "function") {
    for (let key of __getOwnPropNames(from))
      if (!__hasOwnProp.call(to, key) && key !== except)
        __defProp(to, key, { get: () => from[key], enumerable: !(desc = __getOwnPropDesc(from, key)) || desc.enumerable });
  }
  return to;
};
var __toCommonJS = (mod) => __copyProps(__defProp({}, "__esModule", { value: true }), mod);

// src/rules.ts
var rules_exports = {};
__export(rules_exports, {
  end: () => end,
  rules: () => rules,
  taker: () => taker
});
module.exports = __toCommonJS(rules_exports);
var CAPTAINS = ["boatswain", "lookout", "smuggler"];
var CARGOES = ["salt", "silk", "tea"];
var SHIPS = "Heron Osprey Puffin Curlew Gannet Plover Avocet Dunlin Fulmar".split(" ");
var SAILORS = `Agnes Bruno Clara Diego Edith Felix Greta Hamid Irene Jonas Kirsa Lucio
  Mabel Nuria Oscar Petra Quinn Rosie Silas Tomas Ursel Viggo Wanda Yusuf`.split(/\s+/);
var crewOf = (captain) => captain === "boatswain" ? 7 : 6;
var sent = ({ choice }) => choice && "send" in choice ? choice.send : null;
var worth = ({ ships }) => ships.reduce((sum, ship) => sum + ship.worth, 0);
var hasMonopoly = ({ ships }) => CARGOES.some((cargo) => ships.filter((ship) => ship.cargo === cargo).length === 3);
function shuffled(items) {
  const rest = [...items];
  return items.map(() => rest.splice(Math.floor(Math.random() * rest.length), 1)[0]);
}
function taker([first, second]) {
  const [one, other] = [sent(first)?.strength ?? 0, sent(second)?.strength ?? 0];
  if (one !== other) return one > other ? 0 : 1;
  if (one === 0 || first.captain === second.captain) return null;
  return first.captain === "smuggler" ? 0 : second.captain === "smuggler" ? 1 : null;
}
function end({ ship, coming, sides }) {
  if (hasMonopoly(sides[0])) return { winner: 0, reason: "monopoly" };
  if (hasMonopoly(sides[1])) return { winner: 1, reason: "monopoly" };
  if (ship !== null || coming.length > 0) return null;
  const ahead = worth(sides[0]) - worth(sides[1]);
  return ahead === 0 ? { winner: null, reason: "equal_cargo" } : { winner: ahead > 0 ? 0 : 1, reason: "richer_cargo" };
}
function arrive(state, tell) {
  state.ship = state.coming.shift() ?? null;
  if (state.ship !== null) tell("all", "arrived", { ship: state.ship });
  const [next] = state.coming;
  for (const seat of [0, 1]) {
    if (next && state.sides[seat].captain === "lookout") tell(seat, "sighted", { ship: next });
  }
}
function settle({ ship, sides }, tell) {
  const by = taker(sides);
  const sailor = by === null ? null : sent(sides[by]);
  if (ship && by !== null && sailor) {
    sides[by].ships.push(ship);
    sides[by].crew = sides[by].crew.filter(({ name }) => name !== sailor.name);
    tell("all", "taken", { ship, by, sailor });
  } else if (ship) {
    tell("all", "missed", { ship });
  }
  for (const side of sides) side.choice = null;
}
var rules = {
  // The server stores the state after each step, so it must be plain JSON.
  replicate: "state",
  start(players, tell) {
    const ships = SHIPS.map((name, at) => ({ name, cargo: CARGOES[at % 3], worth: 1 + Math.floor(at / 3) }));
    const sailors = shuffled(SAILORS.map((name, at) => ({ name, strength: 1 + at % 8 })));
    const [first, second] = players.map(({ team: captain }) => {
      const crew = sailors.splice(0, crewOf(captain)).sort((a, b) => a.strength - b.strength);
      return { captain, crew, choice: null, ships: [] };
    });
    const state = { ship: null, coming: shuffled(ships), sides: [first, second] };
    arrive(state, tell);
    return state;
  },
  // The first one is taken when a player's time is up.
  choices({ sides }, seat) {
    const { choice, crew } = sides[seat];
    return choice ? [] : [{ stay: true }, ...crew.map((sailor) => ({ send: sailor }))];
  },
  choose(state, seat, choice, tell) {
    state.sides[seat].choice = choice;
    if (state.sides.some((side) => side.choice === null)) return;
    settle(state, tell);
    if (end(state) === null) arrive(state, tell);
  },
  end,
  view({ ship, coming, sides }, viewer) {
    const seesNext = viewer === "report" || viewer !== "spectator" && sides[viewer].captain === "lookout";
    const seen = sides.map(({ captain, crew, choice, ships }, seat) => {
      const knows = viewer === seat || viewer === "report";
      return { captain, crew: crew.map((sailor) => knows ? sailor : null), hasChosen: choice !== null, ships };
    });
    return { you: viewer, ship, next: seesNext ? coming[0] ?? null : null, coming: coming.length, sides: seen };
  },
  checkTeam: (team) => CAPTAINS.includes(team) ? null : `a captain is one of ${CAPTAINS.join(", ")}`,
  teams: CAPTAINS,
  invariant: ({ sides }) => sides.every(({ captain, crew, ships }) => crew.length + ships.length === crewOf(captain)) || "one sailor leaves the crew with each ship",
  hidden({ coming, sides }, seat) {
    const unseen = sides[seat].captain === "lookout" ? coming.slice(1) : coming;
    return [...sides[1 - seat].crew, ...unseen].map(({ name }) => name);
  }
};
//# sourceMappingURL=rules.js.map
