// The types of the client's options and events.

/** @import { BattleError } from './error.js' */
/** @import { MessageOf, OfferOf, ViewOf } from './game.js' */
/** @import { Tokens } from './guests.js' */
/** @import { BattleResult, Place, PrivateRoom, StateDelta } from './protocol.js' */

/**
 * @typedef {object} Options
 * @property {string | string[]} url The server's URL, including any path prefix, or the URLs of its nodes.
 * @property {string} playerId The player's ID.
 * @property {string} [game] The game of each start that names none. Defaults to the server's default game.
 * @property {string} [sessionId] Identifies one tab or process of this player. A client that reconnects with the same
 *   session ID resumes its battle.
 * @property {boolean} [takeOver] Whether `connect` continues the player's battle, private room or search from any other
 *   tab or device. Defaults to true if no `sessionId` is given.
 * @property {boolean} [yields] Whether the client stops with `REPLACED` if, after a lost connection, it finds that another
 *   tab or device has taken over. By default it takes the session back.
 * @property {string} [token] The access token. Defaults to the one that this package remembers for the guest.
 * @property {string} [refreshToken] Lets the client renew `token`.
 * @property {boolean} [protect] Whether to claim a guest that has no token, provided that the token can be stored: by a
 *   listener for `tokens`, or in a browser's `localStorage`. Defaults to true.
 * @property {boolean} [assign] Whether to request a second node from the server in advance, to fail over to.
 *   Defaults to true if only one URL is given.
 * @property {string} [language] A language tag for the server's texts: Chinese for `zh`, and otherwise English. Defaults
 *   to the user's language.
 */

/**
 * @typedef {object} Battle The battle that a client plays or watches.
 * @property {string | undefined} id What `watch` takes. A client that resumes another's session may not know it.
 * @property {'player' | 'spectator'} role
 */

/**
 * @typedef {object} Clock A player's remaining time, in seconds.
 * @property {boolean} running Whether it is counting down.
 * @property {number} [turn] For this choice; absent if there is no limit.
 * @property {number} [total] For the whole battle; absent if there is no limit.
 * @property {boolean} [isHidden] Whether the rules hide this player's turns. The clock then has no times, and never runs.
 */

/**
 * @typedef {object} RoomOptions The settings of a private room.
 * @property {string} [game] Defaults to the client's. Only `createRoom` reads it.
 * @property {string} [ruleSetId] Defaults to the pack's default rule set.
 * @property {string} [password] Needed to join the room, which then accepts no spectators. An empty one removes it.
 * @property {Record<string, unknown>} [options] Values for the rule set's options. Those that it lacks have their defaults.
 * @property {boolean} [autoStart] Whether the server starts each battle once all players are ready. Only `createRoom` reads it.
 */

/**
 * @typedef {object} End The result of a battle.
 * @property {string | null} [winner] The winner's ID; null unless one player has won alone; absent if this client missed the end.
 * @property {Place[]} [places] In the order of the seats. It may be absent if `winner` says everything about two players.
 * @property {string[][]} [sides] The IDs of the players who have played together, if the game has sides.
 * @property {string} reason The reason from `BATTLE_END`, `banned`, `erased`, `rules_failed`, `expired` if nobody moved for too long,
 *   `left` if the others play on without this player,
 *   `given_up` if the server aborted the battle otherwise, or `missed` if it ended while this client was disconnected and the server no longer has the result.
 * @property {BattleResult} [record] The whole result, as the server has stored it. A spectator, or a player who was away, may not get it.
 */

/**
 * @template Rules, Messages
 * @typedef {object} OwnEvents Events that the client itself emits, in addition to the server's.
 * @property {(state: 'online' | 'lost' | 'closed', why?: string) => void} connection The connection state changed.
 *   `lost`: the client is reconnecting. `closed`: it has stopped until `connect` is called again.
 * @property {(state: ViewOf<Rules>, message?: MessageOf<Rules, Messages>) => void} state The battle state after each
 *   message. Also emitted without a message after a reconnect, and after a match if there is a state already. An emitted
 *   state is never mutated.
 * @property {(message: MessageOf<Rules, Messages>) => void} battleMessage Each message of the battle, once and in order.
 *   One that the client has caught up on has only `type`, `sequenceId` and `data`.
 * @property {(choices: OfferOf<Rules>[]) => void} choose It is this player's turn: pass one of the choices, or a value
 *   for one of the forms among them, to `choose`. Emitted again if the opponent's move changes the choices.
 * @property {(battle: Battle) => void} battle The client has entered a battle. Emitted before its first `state`.
 * @property {(clock: Clock) => void} clock The server has started, paused or reset this player's clock.
 * @property {(room: PrivateRoom | undefined, why?: 'left' | 'kicked' | 'closed') => void} room The private room has
 *   changed, or the player is no longer in it.
 * @property {(error: BattleError) => void} claimError The server refused to protect the guest, who connects without a token.
 * @property {(end: End) => void} end The battle is over, and the ratings include it.
 * @property {(announcement: { text: string }) => void} announcement The operator has sent a text to the players.
 * @property {(list: import('./protocol.js').Correspondence) => void} correspondence The client has fetched the player's correspondence battles.
 * @property {(tokens: Tokens) => void} tokens The player has new tokens. Store them in place of the old ones.
 */

/** @typedef {{ sequenceId: number, stateDelta?: StateDelta, type: string, data: any }} Message A battle message of any game. */

/**
 * @typedef {object} Offer The choices of a `choose` event.
 * @property {boolean} hasForm
 * @property {any[]} entries
 * @property {string[]} choices The same as JSON.
 * @property {number} prompt This client's number for the prompt.
 * @property {number} [serverPrompt] The server's.
 * @property {boolean} [isAnswered]
 * @property {boolean} [isSending]
 */

export {}
