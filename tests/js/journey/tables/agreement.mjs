// The invariant of the table journeys: the clients, the backend, the webhooks, the reports and the ratings agree with the model.

import { isBot } from '../../../../web/client/util.js'
import { rest } from '../../rules/letters.mjs'
import { isOnline } from './club.mjs'
import { GAMES, HIDDEN_MODE } from './packs.mjs'

/** @import { Battle, Club, Person } from './club.mjs' */

/** An ended correspondence battle is listed for 14 days, and the model may note a timeout one day late. */
const LISTED_DAYS = 13
/** A client's status has only the last messages. */
const MESSAGES_SHOWN = 200

/** Throws the first difference. It is a fault only if it lasts. @param {Club} club */
export async function checkAgreement(club) {
  if (club.leak) throw club.leak
  const online = club.people.filter(isOnline)
  for (const person of online) checkClient(club, person)

  const { battles } = (await club.backend('/battles')).data
  const turns = battles.map(({ roomId, game, players }) => [roomId, game, players.filter(it => it.isOnTurn).map(it => it.name)])
  const names = ({ id, game, movers, awaited }) => [id, game, [...movers, ...awaited].map(it => it.name)]
  club.expect('picture', 'running', "the backend's list", turns.sort(), club.running.map(names).sort())
  const { tickets } = await club.site.operate('/v1/queue')
  const queued = online.filter(({ id }) => tickets.some(it => it.playerId === id)).map(it => it.name)
  club.expect('picture', 'tickets', 'the queue', queued, online.filter(it => it.client.status.queue).map(it => it.name))
  for (const person of online.filter(it => queued.includes(it.name))) {
    club.expect('picture', 'ticket-game', person.name, tickets.find(it => it.playerId === person.id).game, club.lobbyOf(person).game)
  }
  const lists = await Promise.all(GAMES.map(async game => JSON.stringify(await club.site.get(`/live-battles?scripted=true&game=${game}`)) ?? ''))
  for (const battle of club.running.filter(it => it.isListed === false || (it.isListed && it.isLive && it.moves > 0))) {
    club.expect('entitlement', 'listed', battle, GAMES.filter((_, at) => lists[at].includes(battle.id)), battle.isListed ? [battle.game] : [])
  }
  for (const battle of club.battles.filter(it => it.end && !it.isConfirmed)) await checkReaders(club, battle)
}

/** @param {Club} club @param {Person} person */
function checkClient(club, person) {
  const { connection, queue, room, battle: shown, correspondence } = person.client.status
  const expect = (kind, actual, expected) => club.expect('picture', kind, person.name, actual, expected)
  const lobby = club.lobbyOf(person)
  expect('connection', connection, 'online')
  expect('search', Boolean(queue), Boolean(lobby && !lobby.code))
  const members = room?.players.filter(it => !isBot(it.playerId)).map(it => it.playerName)
  expect('room', members?.sort(), lobby?.code && lobby.members.map(it => it.name).sort())
  if (lobby?.bots) expect('bots', room.players.length - members.length, lobby.bots)
  expect('room-status', room?.status, lobby?.code && (club.running.includes(lobby.previous) ? 'started' : 'waiting'))
  const due = club.seatOf(person) ?? club.running.find(it => it === person.watches)
  if (due) expect('seat', shown?.id, due.id)
  const battle = club.battles.find(({ id }) => id === shown?.id)
  expect('battle', shown?.id, battle?.id)
  if (battle) checkBattle(club, person, battle)

  expect('retired', correspondence.tickets.filter(it => club.retired.has(it.game)), [])
  for (const own of club.battles.filter(it => !it.isLive && it.players.includes(person))) {
    if (own.end && (own.players.some(it => it.isErased) || club.today - own.end.on >= LISTED_DAYS)) continue
    const row = correspondence.battles.find(it => it.roomId === own.id)
    expect('correspondence', [row?.game, row?.isYourTurn, Boolean(row?.result)], [own.game, own.movers.includes(person), Boolean(own.end)])
    if (own.end) checkResult(own, 'list', { ...row.result, winner: row.result.winnerId })
  }
}

/** @param {Club} club @param {Person} person @param {Battle} battle the one that the person's client shows */
function checkBattle(club, person, battle) {
  const { view, choices, clocks, messages, lostMessages, result, seat } = person.client.status
  const expect = (kind, actual, expected) => club.expect('picture', kind, `${person.name} in ${battle}`, actual, expected)
  const { end, moves, words, waves, stake, isLive } = battle
  const isPlayer = battle.players.includes(person)
  expect('prompt', choices.length > 0, battle.movers.includes(person))
  if (isLive && battle.gone.includes(seat) && battle.players.length > 2) return expect('left', Boolean(result), true)
  if (club.mode === HIDDEN_MODE) expect('hidden-turn', clocks.some((it, at) => at !== seat && it?.running), false)
  expect('end', Boolean(result), Boolean(end))
  // Nodes keep an ended battle for its spectators only in memory, and not after an erasure.
  if (!isPlayer && result?.reason === 'missed' && (battle.mayBeForgotten || battle.players.some(it => it.isErased))) return
  if (end) checkResult(battle, 'client', result)
  if (battle.awaited.length > 0 || end?.reason === 'aborted') return

  const secret = isPlayer ? `secret of ${person.id}` : null
  expect('view', [view?.words, view?.waves, view?.stake, view?.pack, view?.secret], [words, waves, stake, battle.pack, secret])
  expect('random', view.random, (battle.randoms[moves] ??= view.random))
  const first = messages.length < MESSAGES_SHOWN ? 0 : messages[0].sequenceId
  expect('sequence', [lostMessages, messages.map(it => it.sequenceId - first)], [0, [...messages.keys()]])
  const all = Array.from({ length: moves }, (_, at) => at + 1)
  for (const type of isPlayer ? ['WROTE', 'WHISPER'] : ['WROTE']) {
    const got = messages.filter(it => it.type === type).map(it => it.data.move)
    expect('messages', got, first > 0 ? all.slice(-got.length) : all)
  }
}

/** @param {Battle} battle @param {string} reader @param {{winner?: any, reason?: string, places?: {place: number}[], seats?: {status: string}[]}} [result] */
function checkResult(battle, reader, { winner, reason, places, seats } = {}) {
  const { club, end, players } = battle
  const expect = (kind, actual, expected) => club.expect('results', kind, battle, actual, expected)
  const best = players.filter((_, seat) => end.places[seat] === 1)
  if (!best[0]?.isErased) expect(reader, winner?.id ?? winner ?? null, best.length === 1 ? best[0].id : null)
  if (players.length > 2 || places?.length) expect(reader, places?.map(it => it.place) ?? [], end.places)
  const absent = seats?.flatMap(({ status }, seat) => (status === 'played' ? [] : [seat]))
  if (reader !== 'client' && end.places.length > 0) expect(`${reader}-seats`, battle.gone.filter(seat => !absent?.includes(seat)), [])
  // `BATTLE_END` has the reason that the rules were given.
  if (end.reason === 'expelled') expect(reader, ['banned', 'erased', reader === 'client' && 'disconnect'].includes(reason), true)
  // An erasure removes the rules' own reason.
  else if (reason === 'finished') expect(reader, players.some(it => it.isErased), true)
  // The npm client has its own word for an abort.
  else expect(reader, { given_up: 'aborted' }[reason] ?? reason, end.reason)
}

/** @param {Club} club @param {Battle} battle one that has ended */
async function checkReaders(club, battle) {
  const [started, ended] = ['battle.started', 'battle.ended'].map(type => club.hooks.all(type, battle.id))
  club.expect('results', 'webhooks', battle, [started, ended].map(all => all.map(it => it.game)), [[battle.game], [battle.game]])
  checkResult(battle, 'webhook', ended[0])
  const { data } = await club.backend(`/battles/${battle.id}`)
  checkResult(battle, 'backend', data?.result ?? undefined)
  const report = await rest({ url: club.site.url() }, `/battles/${data.reportId}`)
  club.expect('results', 'backend-game', battle, data.game, battle.game)
  if (battle.end.places.length > 0) {
    checkResult(battle, 'report', { ...report.result, winner: report.winner_id, places: report.players })
    club.expect('results', 'report-game', battle, report.game, battle.game)
  }
  if (battle.isListed === false) {
    const reports = await club.site.get('/battles?limit=5')
    club.expect('entitlement', 'private-report-listed', battle, Boolean(reports?.some(({ id }) => id === data.reportId)), false)
  }
  for (const person of battle.players.filter(it => !isBot(it.id))) {
    if (person.isErased) club.expect('entitlement', 'erased-id', battle, JSON.stringify([data, report]).includes(person.id), false)
    await Promise.all(GAMES.map(game => checkRatings(club, person, game)))
  }
  battle.isConfirmed = true
}

/** @param {Club} club @param {Person} person @param {string} game */
async function checkRatings(club, person, game) {
  const rated = club.battles.filter(it => it.game === game && it.isRated && it.end?.places.length && it.players.includes(person) && !person.isErased)
  const wins = rated.filter(it => it.end.places[it.players.indexOf(person)] === 1)
  const rows = (await club.site.get(`/elo/player/${person.id}?game=${game}`)) ?? []
  const sums = ['wins', 'games_played'].map(key => rows.reduce((sum, row) => sum + row[key], 0))
  club.expect('ratings', 'tally', `${person.name}'s wins and battles in ${game}`, sums, [wins.length, rated.length])
}
