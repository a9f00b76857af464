// What the server says of the battle; `api/scene` gives a Scene.

/** @typedef {import('../web/game/json.js').Json} Json */
/** @typedef {number} Seat */
/** @typedef {{id: string, name: string, team: Json}} Player */
/** @typedef {{to: 'all' | Seat, type: string, data: Json}} Message */
/** @typedef {{kind: 'start' | 'choose' | 'timeout', seat: Seat | null, choice?: Json, messages: Message[], log: string[]}} Step */
/** @typedef {{winner: Seat | null, places?: number[], winners?: Seat[], reason: string}} End */
/** @typedef {{view: Json, choices: Json[]}} Seen What a player sees, and what he may choose. */
/** @typedef {{seats: Seen[], spectator: Json, withheld: string | null, report: Json, end: End | null}} Sight
 *   What everybody sees at one moment; `api/moment` gives it for any step. `withheld` is the path for which spectators get no view. */
/** @typedef {{message: string, details: string[], where: string | null, stack: string[], excerpt: {line: number, text: string}[] | null, step: number | null, log: string[]}} Fault */

/**
 * @typedef {Sight & {
 *   number: number,
 *   pack: {id: string, version: string, digest: string, loaded: number},
 *   players: Player[],
 *   teams: Json[],
 *   seatCounts: {min: number, max: number} | null,
 *   seed: string,
 *   steps: Step[],
 *   fault: Fault | null,
 *   problems: Fault[],
 *   stopped: {step: number, seat: Seat, choice: Json, why: string} | null,
 *   replayed: {steps: number, ms: number} | null,
 * }} Scene
 */

export {}
