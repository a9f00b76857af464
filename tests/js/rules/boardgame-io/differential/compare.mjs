// Plays the same actions on both servers, and compares every prop of every board as text after each.

import assert from 'node:assert/strict'

import { until } from '../../../wait.mjs'
import { actionsOf } from './actions.mjs'
import { EXCEPTIONS } from './exceptions.mjs'
import { fixedPack } from './fixed.mjs'
import { ourSide, theirSide } from './sides.mjs'

const STEPS_AFTER_END = 3
const CONTEXT_CHARS = 150

/** @param {object} props */
const copyOf = props => JSON.parse(JSON.stringify(props, (_, value) => (typeof value === 'function' ? 'a function' : value)))

/** Describes each prop that differs, apart from the exceptions. @param {object[]} props Ours and theirs. @param {import('./exceptions.mjs').Context} context */
function differencesOf(props, context) {
  const [ours, theirs] = props.map(copyOf)
  // The exception `spectators`.
  if (ours.isHidden && theirs.playerID === null) return []
  for (const { remove } of Object.values(EXCEPTIONS)) remove?.(ours, theirs, context)
  return Object.keys({ ...ours, ...theirs }).flatMap(name => {
    const texts = [ours, theirs].map(it => String(JSON.stringify(it[name])))
    if (texts[0] === texts[1]) return []
    const from = Math.max(0, texts[0].split('').findIndex((letter, at) => letter !== texts[1][at]) - CONTEXT_CHARS)
    const [own, other] = texts.map(text => text.slice(from, from + 2 * CONTEXT_CHARS))
    return `${name}\n  ours:   ${own}\n  theirs: ${other}`
  })
}

/** Calls a board's function in a click of its own. @param {any} props @param {import('./actions.mjs').Action} action */
function click(props, { name, args }) {
  globalThis.event = new Event('click')
  try {
    name.split('.').reduce((parent, key) => parent[key], props)(...structuredClone(args))
  } finally {
    delete globalThis.event
  }
}

/**
 * Plays one battle, and throws at the first difference. Returns how often each kind of step has happened.
 * @param {string} dir A pack that `serverv2 rules new` has written.
 * @param {{ seats: number, seed: number, steps: number, deadlineMs?: number }} options
 */
export async function compare(dir, { seats, seed, steps, deadlineMs }) {
  const pack = await fixedPack(dir, seats, seed)
  let word = seed
  const below = bound => (word = (word * 48_271) % 0x7fffffff) % bound
  const { after, draw } = actionsOf(pack, below)
  const [history, counts, offline] = [[], {}, new Set()]
  const count = kind => (counts[kind] = (counts[kind] ?? 0) + 1)
  const missedChat = Array.from({ length: seats + 1 }, () => new Set())
  const ours = await ourSide(pack)
  /** @type {Awaited<ReturnType<typeof theirSide>>} */
  let theirs
  const both = async act => void (await Promise.all([ours, theirs].map(act)))
  const differences = viewer =>
    differencesOf([ours.props(viewer), theirs.props(viewer)], { minor: pack.minor, missedChat: missedChat[viewer] }).map(it => `viewer ${viewer}: ${it}`)
  const report = found => `seed ${seed}, after ${history.length} actions, the last being\n${history.slice(-4).join('\n')}\n${found.join('\n')}`

  async function check() {
    await both(side => side.settle())
    const all = () => [...missedChat.keys()].flatMap(differences)
    await until(() => `equal props, with ${report(all())}`, () => all().length === 0, deadlineMs)
  }

  /** Makes one player's clicks within one round trip. @param {number} clicks */
  async function play(clicks) {
    const before = theirs.state()
    let [state, seat, last] = [before, undefined, clicks]
    const names = []
    while (names.length < last) {
      const action = draw(state, seat)
      seat = action.seat
      if (offline.has(seat)) return
      const { _stateID } = theirs.props(seat)
      try {
        click(theirs.props(seat), action)
      } catch {
        // The exception `throws`.
        break
      }
      click(ours.props(seat), action)
      history.push(`${names.length > 0 ? 'at once ' : ''}${JSON.stringify(action)}`)
      names.push(action.name)
      const found = differences(seat)
      assert.equal(found.length, 0, `before the server's answer, with ${report(found)}`)
      const next = after(state, action)
      const mayOutdate = theirs.props(seat)._stateID === _stateID && (next || !action.name.startsWith('moves.'))
      // The exception `refusal`: boardgame.io would take a click after the outdated one.
      if (mayOutdate) last = Math.min(last, names.length + 1)
      state = next ?? state
    }
    await check()
    const made = theirs.state()._stateID - before._stateID
    if (names.length > 1) count(made > 1 ? 'succession' : 'refused succession')
    else if (names.length > 0) count(made > 0 || theirs.state().G !== before.G ? names[0] : 'refusal')
    if (made > 0 && before.ctx.activePlayers) count('stage')
  }

  /** @type {Record<string, (seat: number) => Promise<unknown>>} */
  const interruptions = {
    chat: seat => both(side => side.props(seat).sendChatMessage({ text: '你好 "all"', at: history.length })),
    reload(seat) {
      for (const { id } of ours.props(seat).chatMessages) missedChat[seat].add(id)
      return both(side => side.reload(seat))
    },
    async disconnect(seat) {
      offline.add(seat)
      await both(side => side.disconnect(seat))
      await check()
      await play(1)
      offline.delete(seat)
      history.push(`reconnect ${seat}`)
      await both(side => side.reconnect(seat))
    },
  }

  try {
    theirs = await theirSide(pack, ours.props(0).matchData.map(({ name }) => name))
    await check()
    if (!theirs.props(0).sendChatMessage) delete interruptions.chat
    for (let step = 0; step < steps && theirs.state().ctx.gameover === undefined; step++) {
      const [kind, seat] = [Object.keys(interruptions)[below(20)], below(seats)]
      if (kind) {
        history.push(`${kind} ${seat}`)
        count(kind)
        await interruptions[kind](seat)
        await check()
      } else await play([2, 2, 3][below(10)] ?? 1)
    }
    // The exception `end` leaves only moves to try.
    for (let step = 0; step < STEPS_AFTER_END && theirs.state().ctx.gameover !== undefined; step++) {
      count('after the end')
      await play(1)
    }
    return counts
  } finally {
    await both(side => side?.stop())
  }
}
