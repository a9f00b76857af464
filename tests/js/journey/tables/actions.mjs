// The steps of a table journey. A step that makes no sense in the model does nothing, so the server must accept the others.
//
// A rule set is written as `GAME/RULESET`, or without the game for a request that names none.

import { randomUUID } from 'node:crypto'
import { existsSync, renameSync, writeFileSync } from 'node:fs'

import { createGuest } from '../../../../web/client/client.js'
import { rest } from '../../rules/letters.mjs'
import { eventually, until } from '../../wait.mjs'
import { isOnline } from './club.mjs'
import { GAMES, RULE_SETS, TURN_DAYS, writePack } from './packs.mjs'

/** @import { Battle, Club, Lobby, Person } from './club.mjs' */
/** @typedef {(club: Club, ...args: string[]) => Promise<unknown>} Action returns false if it did nothing */
/** @typedef {(club: Club, person: Person, ...args: string[]) => unknown} PersonAction */

const DAY_MS = 86_400_000
/** The rules allow this many optional choices in a burst. */
const WAVES_MAX = 5

/** @param {PersonAction} applies @returns {(act: PersonAction) => Action} */
const when = applies => act => async (club, name, ...args) => {
  const person = await club.person(name)
  return Boolean(applies(club, person)) && act(club, person, ...args)
}
/** @param {Club} club @param {Person} person */
const isFree = (club, person) => isOnline(person) && !club.seatOf(person) && !club.lobbyOf(person)
const [anyone, online, free] = [when(() => true), when((_, person) => isOnline(person)), when(isFree)]

/** An action on a person's newest running battle. @param {(battle: Battle, person: Person, ...args: string[]) => unknown} act */
const inBattle = act =>
  anyone((club, person, ...args) => {
    const battle = club.seatOf(person) ?? club.running.findLast(it => it.players.includes(person))
    return battle ? act(battle, person, ...args) : false
  })

/** Resolves to the code of a request's error, if it fails. @param {Promise<unknown>} request */
const refusal = request => request.then(() => undefined, error => error.code ?? error.message)

/** Returns what a request says, and the terms that it must get. @param {Club} club @param {string} text a rule set */
function resolve(club, text) {
  const [ruleSetId, game] = text.split('/').reverse()
  return { asked: { game, ruleSetId }, terms: { game: game ?? club.defaultGame, isNamed: Boolean(game), ruleSetId } }
}

/** Waits for a request, which a retired game must refuse. Resolves to its answer otherwise. @template T @param {Club} club @param {string} game @param {Promise<T>} request */
async function unlessRetired(club, game, request) {
  if (!club.retired.has(game)) return await request
  club.expect('entitlement', 'retired', `a request for ${game}`, await refusal(request), 'GAME_UNKNOWN')
  club.happened.push('start: refused by a retired game')
}

/** Opens a correspondence battle. Returns whether the person can act in the battle. @param {Battle} battle @param {Person} person */
async function open({ club, id, isLive }, person) {
  if (isLive || !isOnline(person)) return isOnline(person)
  if (!isFree(club, person) && club.lobbyOf(person)?.previous?.id !== id) return false
  person.watches = undefined
  await person.client.correspondence.open(id)
  return true
}

/** @param {Battle} battle @param {Person} person @param {string} word */
async function write(battle, person, word) {
  if (!(await open(battle, person))) return false
  const { client } = person
  await until('choices', () => client.status.choices.length > 0, battle.club.patienceMs)
  battle.club.expect('freedom', 'choice', `${person.name}'s choice`, await client.choose(word, client.status.prompt), true)
  battle.write(person, word)
  return true
}

/**
 * Joins a private room or an invitation. With a stake of 5, the host first blocks the person for one attempt.
 * @param {Club} club @param {Lobby} lobby @param {Person} person @param {() => Promise<unknown>} join
 */
async function admit(club, lobby, person, join) {
  const [host] = lobby.members
  const { id, token } = host
  const block = method => eventually('a block', async () => (await rest({ url: club.site.url() }, `/players/${id}/blocks/${person.id}`, { token, method })).status === 200)
  if (lobby.stake === 5 && lobby.members.length === 1) {
    await block('PUT')
    // A block declines the offers for a battle of both players.
    club.lobbies = club.lobbies.filter(({ origin, previous }) => origin !== 'rematch' || ![host, person].every(it => previous.players.includes(it)))
    club.expect('entitlement', 'block', `the refusal of ${person.name}`, await refusal(join()), `${lobby.origin.toUpperCase()}_NOT_FOUND`)
    await block('DELETE')
  }
  await join()
  lobby.members.push(person)
}

/** Takes a ticket for a queue or a rematch. @param {Club} club @param {Person} person @param {object} request @param {Omit<Lobby, 'members'>} terms */
async function wait(club, person, request, terms) {
  const { origin, game, ruleSetId, previous } = terms
  const lobby = club.lobbies.find(it => it.origin === origin && it.game === game && it.ruleSetId === ruleSetId && it.previous === previous)
  if (lobby?.members.includes(person)) return false
  const sent = RULE_SETS[ruleSetId].isLive ? person.client.join(null, request) : person.client.correspondence.request(null, request)
  await unlessRetired(club, game, sent)
  if (club.retired.has(game)) return
  if (lobby) lobby.members.push(person)
  else club.lobbies.push({ ...terms, members: [person] })
}

/** @type {Record<string, Action>} */
const STARTS = {
  request: free((club, person, ruleSet) => {
    const { asked, terms } = resolve(club, ruleSet)
    const { ruleSetId } = terms
    return wait(club, person, asked, { ...terms, origin: 'queue', seats: RULE_SETS[ruleSetId].seats, isRated: ruleSetId !== 'bots', isListed: true })
  }),
  again: free((club, person) => {
    const lastOf = player => club.battles.findLast(it => it.players.includes(player))
    const previous = lastOf(person)
    if (previous?.end?.reason !== 'said so' || previous.origin === 'room' || previous.gone.length > 0 || previous.end.on < club.today) return false
    const { id, players, game, ruleSetId, stake, isListed } = previous
    if (previous.isDeclined || !players.every(it => isOnline(it) && lastOf(it) === previous)) return false
    return wait(club, person, { rematchOf: id }, { origin: 'rematch', game, ruleSetId, seats: players.length, stake, previous, isListed: isListed && undefined })
  }),
  invite: online(async (club, person, size, stake, ruleSet = 'days') => {
    const [{ asked, terms }, seats] = [resolve(club, ruleSet), Number(size)]
    const answer = await unlessRetired(club, terms.game, person.client.correspondence.invite(null, { ...asked, seats, options: { stake: Number(stake) } }))
    if (answer) club.lobbies.push({ ...terms, seats, origin: 'invitation', code: answer.invitation, stake: Number(stake), members: [person], isListed: false })
  }),
  accept: online(async (club, person, host) => {
    const lobby = club.lobbies.findLast(it => it.origin === 'invitation' && it.members[0].name === host)
    if (!lobby || lobby.members.includes(person)) return false
    await admit(club, lobby, person, () => person.client.correspondence.accept(lobby.code))
  }),
  host: free(async (club, person, ruleSet, stake) => {
    const { asked, terms } = resolve(club, ruleSet)
    await person.client.correspondence.close()
    const room = await unlessRetired(club, terms.game, person.client.createRoom({ ...asked, autoStart: stake !== '2', options: { stake: Number(stake) } }))
    if (room) club.lobbies.push({ ...terms, origin: 'room', code: room.config.roomCode, stake: Number(stake), members: [person], isListed: false })
  }),
  enter: free(async (club, person, member) => {
    const room = club.lobbyOf(await club.person(member))
    if (!room?.code || club.running.includes(room.previous) || room.members.length + (room.bots ?? 0) === (RULE_SETS[room.ruleSetId].seats ?? 8)) return false
    await person.client.correspondence.close()
    await admit(club, room, person, () => person.client.joinRoom(room.code))
  }),
  /** The members of a person's room get ready, and its host or the server starts the battle. With a stake of 9, the host chooses a seat. */
  begin: online(async (club, person, bots = '0') => {
    const room = club.lobbyOf(person)
    if (!room?.code || club.running.includes(room.previous) || !room.members.every(isOnline) || club.retired.has(room.game)) return false
    const seated = room.members.length + (room.bots ?? 0)
    const seats = room.bots ? seated : seated + Number(bots)
    if (seats < 2 || seats > 8 || seats !== (RULE_SETS[room.ruleSetId].seats ?? seats)) return false
    const { client } = room.members.find(({ id }) => id === person.client.room.config.hostPlayerId)
    const choosesSeat = room.stake === 9 && !room.previous
    if (choosesSeat) await client.chooseSeat(seats - 1)
    await Promise.all(room.members.map(it => it.client === client || it.client.setReady()))
    for (let count = seated; ; count += 1) {
      await until(`${count} players in the room`, () => client.room.players.length === count, club.patienceMs)
      if (count === seats) break
      await client.addBot()
    }
    const { autoStart, maxPlayers } = client.room.config
    await (autoStart && (room.previous || seats === maxPlayers) ? client.setHostReady() : client.startBattle())
    room.bots = seats - room.members.length
    room.previous = await club.started(room, room.bots)
    if (choosesSeat) club.expect('picture', 'chosen-seat', room.previous, room.previous.players.at(-1).id, client.playerId)
  }),
  /** The backend starts a `rated`, `unrated` or `unlisted` battle, and repeats its request. */
  assign: async (club, ruleSet, stake, kind, ...names) => {
    const members = []
    for (const name of names) members.push(await club.person(name))
    const { asked, terms } = resolve(club, ruleSet)
    const { isLive } = RULE_SETS[terms.ruleSetId]
    const flags = { isRated: kind !== 'unrated', isListed: kind !== 'unlisted' }
    const request = { ...asked, ...flags, players: members.map(({ id }) => ({ id })), options: { stake: Number(stake) }, idempotencyKey: randomUUID() }
    const obstacles = members.flatMap(it => (it.isBanned ? ['PLAYER_BANNED'] : isLive && club.seatOf(it) ? ['PLAYER_BUSY'] : []))
    if (club.retired.has(terms.game)) obstacles.push('GAME_UNKNOWN')
    const { code } = await club.backend('/battles', request)
    if (obstacles.includes(code)) return club.happened.push('start: refused')
    club.expect('entitlement', 'assign', "the backend's request", code, obstacles[0])
    if (isLive) for (const person of members.filter(isOnline)) club.withdraw(person)
    const battle = await club.started({ ...terms, ...flags, origin: 'backend', stake: Number(stake), members })
    const { data } = await club.backend('/battles', request)
    club.expect('protocol', 'repeated', 'a repeated request', [data?.roomId, data?.isNew], [battle.id, false])
  },
  /** Leaves the queue, the private room and the open correspondence battle. */
  leave: online(async (club, person) => {
    const lobby = club.lobbyOf(person)
    if (club.seatOf(person) || !(lobby || person.client.status.isCorrespondence)) return false
    await person.client.correspondence.close()
    if (lobby) await (lobby.code ? person.client.leaveRoom() : person.client.cancel())
    club.withdraw(person)
  }),
}

/** @type {Record<string, Action>} */
const BATTLE = {
  /** All who are prompted in a person's battle write at once, perhaps while a node is killed. */
  play: inBattle(async (battle, _, node) => {
    const moves = battle.movers.map(it => write(battle, it, `word${battle.moves}`))
    return (await Promise.all([...moves, node && ACTIONS.crash(battle.club, node, 'kill')])).some(Boolean)
  }),
  win: inBattle(battle => battle.movers.some(isOnline) && write(battle, battle.movers.find(isOnline), 'win')),
  wave: inBattle(async (battle, person) => {
    if (!battle.has(person) || battle.awaited.length > 0 || battle.waves === WAVES_MAX || !(await open(battle, person))) return false
    await person.client.chooseOptional({ wave: true })
    battle.waves += 1
  }),
  resign: inBattle(async (battle, person) => {
    if (!battle.has(person) || !(await open(battle, person))) return false
    await person.client.surrender()
    battle.lose(person, 'surrender')
  }),
  review: free((club, person) => {
    const battle = club.battles.findLast(it => !it.isLive && it.players.includes(person) && club.today - it.end?.on < 10)
    return battle !== undefined && !battle.players.some(it => it.isErased) && open(battle, person)
  }),
  watch: free(async (club, person, name) => {
    const battle = club.running.findLast(it => it.players.some(player => player.name === name))
    if (!battle || battle.players.includes(person) || person.client.battle || !(battle.isListed || battle.origin === 'room')) return false
    const code = await refusal(person.client.watch(battle.id))
    club.expect('entitlement', 'watch', `a spectator of ${battle}`, code, battle.isListed ? undefined : 'JOIN_FAILED')
    if (!code) person.watches = battle
  }),
}

/** Waits until the server knows that a person is away. @param {Club} club @param {Person} person */
function departed(club, person) {
  Object.assign(person, { awaySince: performance.now(), watches: undefined })
  return club.site.everyNode(`/v1/players/${person.id}`, ({ sessions = [] }) => sessions.length === 0)
}

/** @type {Record<string, Action>} */
const CONNECTION = {
  drop: online((club, person) => (person.client.goOffline(), departed(club, person))),
  away: online((club, person) => {
    person.client.close({ keepQueue: true })
    person.client = undefined
    return departed(club, person)
  }),
  back: anyone(async (club, person, node = '1') => {
    if (isOnline(person) || person.isBanned) return false
    await (person.client ? person.client.goOnline() : club.connect(person, Number(node)))
    person.awaySince = undefined
    const battle = club.seatOf(person)
    if (!battle?.awaited.includes(person)) return
    battle.awaited = battle.awaited.filter(it => it !== person)
    club.withdraw(person)
  }),
}

/** Checks that a banned or erased player is locked out, and removes them from the model. @param {Club} club @param {Person} person @param {string} how */
async function expelled(club, person, how) {
  if (isOnline(person)) await until('the client to stop', () => person.client.status.connection === 'closed', club.patienceMs)
  person.client?.close()
  Object.assign(person, { client: undefined, watches: undefined })
  club.expect('entitlement', how, `the refusal of ${person.name}`, Boolean(await refusal(club.connect(person, 1))), true)
  club.happened.push(`${how}: ${club.running.some(it => it.has(person)) ? 'in a battle' : 'elsewhere'}`)
  for (const lobby of club.lobbies) {
    const isVoid = lobby.origin === 'invitation' ? lobby.members[0] === person : lobby.origin === 'rematch' && lobby.previous.players.includes(person)
    lobby.members = lobby.members.filter(it => !isVoid && it !== person)
  }
  for (const battle of club.battles.filter(it => it.players.includes(person))) {
    battle.lose(person, 'expelled')
    Object.assign(battle, { isConfirmed: false, isDeclined: true })
  }
}

/** Advances log time, and commits an entry so that the next leader continues from there. @param {Club} club @param {number} ms */
async function skip({ site, skipFile }, ms) {
  writeFileSync(`${skipFile}.new`, String(ms))
  renameSync(`${skipFile}.new`, skipFile)
  await until('the leader to advance its clock', () => !existsSync(skipFile))
  await eventually('a guest', () => createGuest(site.url()))
}

/** Runs a command that changes the games, after the model has changed. Waits until every node has it. @param {Club} club @param {...string} args */
async function changeGames(club, ...args) {
  const { site, retired } = club
  await site.command(...args)
  const outline = games => JSON.stringify(games.filter(it => !it.isRetired).map(({ id, pack, isDefault }) => [id, pack, isDefault]))
  const { games } = await site.operate('/v1/overview')
  const offered = games.filter(it => !it.isRetired).map(it => [it.id, it.isDefault])
  club.expect('picture', 'games', 'the overview', offered, GAMES.filter(id => !retired.has(id)).map(id => [id, id === club.defaultGame]))
  await site.everyNode('/v1/overview', it => outline(it.games) === outline(games))
  club.lobbies = club.lobbies.filter(it => !retired.has(it.game) || (it.origin === 'room' && club.running.includes(it.previous)))
}

/** Notes what a change of a game meets. @param {Club} club @param {string} change @param {string} game */
function noteChange(club, change, game) {
  if (club.running.some(it => it.game === game)) club.happened.push(`${change}: during a battle`)
  if (club.lobbies.some(it => it.game === game)) club.happened.push(`${change}: while players wait`)
}

/** @type {Record<string, Action>} */
const GAME = {
  /** Deploys all games in a replication mode. Only a journey's first step does so. */
  replicate: (club, mode) => {
    club.mode = mode
    return changeGames(club, 'deploy', ...GAMES.map(game => writePack(game, mode, 1)), '--default', club.defaultGame)
  },
  /** Deploys the next version, which also ends a retirement. */
  deploy: (club, game) => {
    if (!club.retired.delete(game)) noteChange(club, 'new version', game)
    club.versions[game] += 1
    return changeGames(club, 'deploy', writePack(game, club.mode, club.versions[game]))
  },
  restore: async (club, game) => club.retired.has(game) && GAME.deploy(club, game),
  default: async (club, game) => {
    if (game === club.defaultGame || club.retired.has(game)) return false
    noteChange(club, 'new default', club.defaultGame)
    club.defaultGame = game
    await changeGames(club, 'games', 'default', game)
  },
  /** Not while a queued player is away, whose client may queue again when the game is back. */
  retire: async (club, game) => {
    const hasAbsentTicket = club.lobbies.some(it => it.game === game && !it.code && RULE_SETS[it.ruleSetId].isLive && !it.members.every(isOnline))
    if (game === club.defaultGame || club.retired.has(game) || hasAbsentTicket) return false
    noteChange(club, 'retirement', game)
    club.retired.add(game)
    await changeGames(club, 'games', 'retire', game)
  },
}

/** @type {Record<string, Action>} */
const OPERATOR = {
  ban: anyone(async (club, person) => {
    await club.site.operate('/v1/bans/put', { player: person.id })
    person.isBanned = true
    await expelled(club, person, 'ban')
  }),
  unban: when((_, person) => person.isBanned)(async ({ site }, person) => {
    await site.operate('/v1/bans/lift', { player: person.id })
    await site.everyNode(`/v1/players/${person.id}`, ({ ban }) => !ban)
    person.isBanned = false
  }),
  erase: anyone(async (club, person) => {
    await club.site.operate(`/v1/players/${person.id}/erase`, {})
    person.isErased = true
    await expelled(club, person, 'erasure')
  }),
  abort: inBattle(battle => battle.club.backend(`/battles/${battle.id}/abort`, {}).then(() => battle.finish('aborted'))),
  days: async (club, days) => {
    // Battles without players leave memory first.
    await skip(club, 20_000)
    await skip(club, Number(days) * DAY_MS)
    club.today += Number(days)
    for (const battle of club.running) if (club.today - battle.movedOn >= TURN_DAYS) battle.lose(battle.movers[0], 'total_time_timeout')
  },
  /** The node stays down until `restart` or the next crash. */
  crash: async (club, node, how) => {
    await club.site.stopNode(Number(node), how)
    for (const battle of club.battles) Object.assign(battle, { isConfirmed: false, mayBeForgotten: Boolean(battle.end) })
    return true
  },
  restart: async ({ site }) => site.down !== undefined && site.restartNode(),
}

export const ACTIONS = { ...STARTS, ...BATTLE, ...CONNECTION, ...GAME, ...OPERATOR }
