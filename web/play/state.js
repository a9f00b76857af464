// The page as a pure function from a state and an event to the next state, and the screen that a state shows.

/** @import { Status } from '../web/client/status.js' */
/** @import { Address } from './address.js' */
/** @import { Game } from './game.js' */
/** @import { Link } from './link.js' */

/**
 * @typedef {object} State
 * @property {'connecting' | 'unreachable' | 'ready' | 'otherTab'} phase Only `ready` shows a lobby or a battle.
 * @property {Status<any>} status The client's status, once the game of its battle is loaded.
 * @property {Address} address
 * @property {Game} [game] The one that `gameIdOf` names, once it is loaded. Without such a game, the default one.
 * @property {Link & { of: string }} [link] What the server has last said about an address.
 * @property {boolean} [isListOpen] Whether "Your games" is shown over a battle.
 * @property {Notice} [notice]
 * @property {{ onlinePlayers: number, matchmakingQueue: number, isBusy?: boolean }} [counts]
 * @property {{ battle?: object, announcement?: object }} dismissed What the player has closed.
 * @property {{ code: string }} [awaitedRoom] The room that the player enters once its battle is over.
 * @property {boolean} isBusy Whether one of the player's requests is under way.
 * @property {number} navigations How many changes of the address are still being followed.
 */

/** @typedef {{ key: (typeof FAILURES)[keyof typeof FAILURES] | 'otherPack' | 'roomClosed' | 'removedWhileAway' | 'wentOn' | 'cancelled' | 'notYourGame' | 'gameGone' | 'notifyDenied' | 'roomPlays' } | { key: 'failed', message: string }} Notice */
/** @typedef {typeof transitions} Transitions */
/** @typedef {{ [Type in keyof Transitions]: { type: Type } & (Parameters<Transitions[Type]> extends [any, infer Data] ? Data : unknown) }[keyof Transitions]} Event */

/** What the page says for these codes of the server and of `Guest`. */
const FAILURES = /** @type {const} */ ({
  ROOM_NOT_FOUND: 'roomGone',
  INVITATION_NOT_FOUND: 'roomGone',
  OWN_INVITATION: 'ownInvitation',
  KICKED_FROM_ROOM: 'removed',
  SEAT_TAKEN: 'seatTaken',
  PLAYER_RECONNECTING: 'mayReturn',
  JOIN_FAILED: 'cannotWatch',
  GAME_UNKNOWN: 'noSuchGame',
  GAMES_FULL: 'gamesFull',
  REMATCH_DECLINED: 'rematchDeclined',
  REMATCH_UNAVAILABLE: 'noRematch',
  GUESTS_DISABLED: 'noGuests',
  GUEST_REFUSED: 'refused',
  UNREACHABLE: 'noServer',
  LOGIN_ENDED: 'loginEnded',
  REFRESH_TOKEN_INVALID: 'loginEnded',
})

const BATTLE_ID = /^[\w-]{21}$/

/** @param {Status<any>} status @param {Address} address @returns {State} */
export const initialState = (status, address) => ({ phase: 'connecting', status, address, dismissed: {}, isBusy: false, navigations: 0 })

/** @param {Status<any>} status */
export const playsByCorrespondence = ({ isCorrespondence, battle }) => isCorrespondence && battle?.role === 'player'

/** Whether the address invites to a private room or to a correspondence battle. @param {State} state */
export const isInvited = ({ address }) => Boolean(address.room ?? address.invitation)

/** The room, invitation or battle that the address names. @param {State} state */
export const targetOf = ({ address }) => address.room ?? address.invitation ?? address.battle

/** What has become of the link in the address, if that is known. @param {State} state */
export const linkOf = state => (state.link && state.link.of === targetOf(state) ? state.link : undefined)

/** The game that the screens outside a battle are about, if anything names one. @param {State} state */
export function gameIdOf(state) {
  const [link, { room, queue }] = [linkOf(state), state.status]
  return link?.game ?? link?.battle?.game ?? room?.config.game ?? queue?.game ?? state.address.game
}

/** Whether the server offers a game. @param {Game} known Any game's description. @param {string} id */
export const isOffered = (known, id) => known.id === id || known.games.some(it => it.id === id)

/** Whether the page is about a game that is unknown or retired. @param {State} state */
export function lacksGame(state) {
  const id = gameIdOf(state)
  return Boolean(id && state.game && !isOffered(state.game, id))
}

/** Returns the game, unless another one has to be loaded. @param {State} state */
export const loadedGame = state => (lacksGame(state) || [undefined, state.game?.id].includes(gameIdOf(state)) ? state.game : undefined)

/** @param {State} state */
export const hasSeveralGames = ({ game }) => (game?.games.length ?? 0) > 1

/** Whether the lobby lists the games in place of showing one. @param {State} state */
export const listsGames = state =>
  screenOf(state) === 'lobby' && !isInvited(state) && (gameIdOf(state) ? lacksGame(state) : hasSeveralGames(state))

/** Whether the player has lost their private room without asking to. @param {State} state @param {Status<any>} next */
export const losesRoom = ({ status, isBusy }, next) => Boolean(status.room) && !next.room && !isBusy && next.connection !== 'closed'

/** @param {State} state @param {Status<any>} next */
const entersBattle = ({ status }, next) => Boolean(next.battle?.id) && next.battle?.id !== status.battle?.id && !next.result

/** What the player dismisses by closing the result, if there is one. @param {State} state */
export const resultIn = ({ status }) => (status.result ? { battle: status.battle } : {})

/** @param {State} state @returns {'pause' | 'lobby' | 'battle' | 'busy' | 'looking' | 'room'} */
export function screenOf(state) {
  const { connection, closed, battle, result, queue, room } = state.status
  if (state.phase !== 'ready' || closed?.reason === 'replaced') return 'pause'
  if (connection === 'closed') return 'lobby'
  const isShown = playsByCorrespondence(state.status)
    ? Boolean(battle?.id) && battle?.id === state.address.battle
    : !result || battle !== state.dismissed.battle
  if (battle && isShown) return 'battle'
  if (state.awaitedRoom) return 'busy'
  if (isInvited(state) || linkOf(state)) return 'lobby'
  return queue ? 'looking' : room ? 'room' : 'lobby'
}

/** @param {State} state @param {Address} fields @returns {State} */
const withAddress = (state, fields) => ({ ...state, address: { ...state.address, ...fields } })

/** @param {State} state @returns {State} */
const declined = state => ({ ...withAddress(state, { room: undefined, invitation: undefined }), awaitedRoom: undefined })

/** Returns the address that fits a new status. @param {State} state @param {Status<any>} status @returns {Address} */
function addressAfter({ address, navigations, status: before }, status) {
  const { room, battle } = status
  const next = room?.config.roomCode === address.room?.toUpperCase() ? { ...address, room: undefined } : address
  if (navigations > 0) return next
  // Another client has started this battle from a private room, or has opened the one that was shown.
  const isFromRoom = playsByCorrespondence(status) && battle?.id && battle.id === room?.battleRoomId && battle.id !== before.battle?.id
  if (isFromRoom) return { ...next, battle: battle.id }
  return !battle && before.battle?.id === address.battle ? { ...next, battle: undefined } : next
}

/** Whether an invitation that waited for more players is gone, and has started no battle. @param {State} state @param {Status<any>} next */
function losesInvitation({ status: { correspondence: before }, isBusy }, { correspondence: after }) {
  if (!before || !after || before === after || isBusy) return false
  const isGone = before.tickets.some(it => it.missingPlayers && after.tickets.every(({ ticketId }) => ticketId !== it.ticketId))
  return isGone && after.battles.every(it => before.battles.some(({ roomId }) => roomId === it.roomId))
}

/** @param {State} state @param {Status<any>} status @returns {Notice | undefined} */
function noticeAfter(state, status) {
  if (losesRoom(state, status)) return { key: status.wasKicked ? 'removed' : 'roomClosed' }
  if (losesInvitation(state, status)) return { key: 'cancelled' }
  if (state.notice?.key === 'roomPlays') return status.room?.status === 'started' ? state.notice : undefined
  return entersBattle(state, status) ? undefined : state.notice
}

/** Returns the key of a notice that belongs in the header, which every screen has. @param {Notice} [notice] */
export const headerKeyOf = notice => (notice?.key === 'notifyDenied' || notice?.key === 'roomPlays' ? notice.key : undefined)

/** @satisfies {Record<string, (state: State, event: any) => State>} */
const transitions = {
  /** @param {State} state @param {{ status: Status<any> }} event */
  status: (state, { status }) => ({
    ...state,
    status,
    address: addressAfter(state, status),
    isListOpen: state.isListOpen && status.battle?.id === state.status.battle?.id,
    awaitedRoom: status.battle && !status.result ? undefined : state.awaitedRoom,
    notice: noticeAfter(state, status),
  }),

  /** Another player has taken the place of the one before. @param {State} state @param {{ status: Status<any> }} event */
  playerChanged: (state, { status }) => ({ ...state, status, notice: undefined }),

  /** `?game=` also takes a battle's ID, as in emails that have been sent. A game with that ID comes first. @param {State} state @param {{ game: Game }} event */
  game(state, { game }) {
    const id = state.address.game ?? ''
    return withAddress({ ...state, game }, BATTLE_ID.test(id) && !isOffered(game, id) ? { game: undefined, battle: id } : {})
  },

  /** An invitation that has been accepted, or a room that has closed, leads to its battle. @param {State} state @param {{ link: Link & { of: string } }} event @returns {State} */
  link(state, { link }) {
    if (link.of !== targetOf(state)) return state
    if (link.isGone)
      return isInvited(state)
        ? { ...declined(state), notice: { key: 'roomGone' } }
        : { ...withAddress(state, { battle: undefined }), notice: { key: 'gameGone' } }
    // The player stays with the game that they were invited to.
    if (link.seated !== undefined || !link.battle) return withAddress({ ...state, link }, hasSeveralGames(state) ? { game: link.game } : {})
    return {
      ...withAddress(state, { room: undefined, invitation: undefined, battle: link.battle.id }),
      link: { ...link, of: link.battle.id },
    }
  },

  /** @param {State} state @param {{ isOpen: boolean }} event */
  list: (state, { isOpen }) => ({ ...state, isListOpen: isOpen }),

  /** @param {State} state @param {{ counts: State['counts'] }} event */
  counts: (state, { counts }) => ({ ...state, counts }),

  /** A tab that another has replaced stays so, and a page that has started does not go back. @param {State} state @param {{ phase: State['phase'] }} event */
  phase: (state, { phase }) =>
    state.phase === 'otherTab' || (state.phase === 'ready' && phase !== 'otherTab') ? state : { ...state, phase },

  /** @param {State} state @param {{ address: Address }} event */
  address: (state, { address }) => withAddress(state, address),

  /** The player has asked for a correspondence battle or, without an ID, for something else. @param {State} state @param {{ battle?: string }} event */
  chosen: (state, { battle }) => ({
    ...withAddress(battle ? declined(state) : state, { battle }),
    link: battle ? undefined : state.link,
    notice: undefined,
    isListOpen: false,
  }),

  /** @param {State} state @param {{ by: 1 | -1 }} event */
  navigating: (state, { by }) => ({ ...state, navigations: state.navigations + by }),

  /** @param {State} state @param {{ isBusy: boolean }} event */
  busy: (state, { isBusy }) => ({ ...state, isBusy }),

  /** @param {State} state @param {{ room: State['awaitedRoom'] }} event */
  awaitingRoom: (state, { room }) => ({ ...state, awaitedRoom: room }),

  /** @param {State} state @param {{ closed: State['dismissed'] }} event */
  dismissed: (state, { closed }) => ({ ...state, dismissed: { ...state.dismissed, ...closed } }),

  /** @param {State} state @param {{ notice?: Notice }} event */
  notice: (state, { notice }) => ({ ...state, notice }),

  /** @param {State} state @param {{ code: string, message: string }} event */
  failed(state, { code, message }) {
    const known = Object.keys(FAILURES).includes(code) ? FAILURES[/** @type {keyof typeof FAILURES} */ (code)] : undefined
    const key = message === 'Failed to validate player data' ? 'otherPack' : known
    return {
      ...(key === 'roomGone' || key === 'removed' || key === 'ownInvitation' ? declined(state) : state),
      notice: key ? { key } : { key: 'failed', message },
    }
  },

  declined,
}

/** Returns the state after an event. @param {State} state @param {Event} event @returns {State} */
export const reduce = (state, event) => transitions[event.type](state, /** @type {never} */ (event))
