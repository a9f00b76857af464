// The people of one journey with browsers, and what they and the operator can do.

import { until } from '../../wait.mjs'
import { Finding } from '../finding.mjs'
import { pause } from '../timing.mjs'
import { promptOf, truthOf } from './agreement.mjs'
import { Program } from './program.mjs'
import { Visitor } from './visitor.mjs'

/**
 * @typedef {object} Person
 * @property {string} role
 * @property {string} name on the server
 * @property {Visitor | Program} device
 * @property {{reason?: string, announcement?: string, link?: string, isVisiting?: boolean, typed?: {text: string, prompt: string}}} expected
 *   what the open tab must still show
 * @property {boolean} [isBanned]
 * @property {string} [oldLink] the last link that the person has had
 */

/** The screen of each browser. Cy uses the npm client. */
export const PEOPLE = { ann: { width: 390, height: 664 }, bob: { width: 1200, height: 800 }, cy: undefined }

let scenes = 0

export class Scene {
  /** @type {Map<string, Person>} */
  people = new Map()
  /** Findings of the current step. @type {Finding[]} */
  findings = []
  /** The game that the people choose, of the two that the site offers. */
  game = ''
  #number = (scenes += 1)

  /** @param {import('../site.mjs').Site} site @param {import('playwright-core').Browser} browser */
  constructor(site, browser) {
    Object.assign(this, { site, browser })
  }

  /** Returns a person, who opens the page at their first step. @param {string} role @returns {Promise<Person>} */
  async person(role) {
    if (!this.people.has(role)) {
      const [url, name] = [this.site.url(Object.keys(PEOPLE).indexOf(role) + 1), `${role}${this.#number}`]
      const device = await (PEOPLE[role] ? Visitor.create(this.browser, url, name, PEOPLE[role], this.game) : Program.create(url, name))
      this.people.set(role, { role, name, device, expected: {} })
      await device.open()
      await loaded(device)
    }
    return this.people.get(role)
  }

  /** The id of a person who is connected. @param {Person} person */
  async idOf({ name }) {
    const { players } = await this.site.operate('/v1/players')
    return players.find(it => it.playerName === name && it.isOnline)?.playerId
  }

  async clear() {
    for (const { device } of this.people.values()) await device.dispose()
    for (const { roomId } of (await truthOf(this.site)).battles) await this.site.operate(`/v1/rooms/${roomId}/close`, {})
  }
}

/** @param {Visitor | Program} device */
const loaded = device => device.context && device.tab.locator('#lobby:visible, #battle:visible').waitFor({ timeout: 15_000 }).catch(() => {})

/** @typedef {(scene: Scene, ...args: string[]) => Promise<unknown>} Action returns false if it did nothing */

/** An action of a person who is looking at their screen. @param {(person: Person, scene: Scene, ...args: string[]) => Promise<unknown>} act @returns {Action} */
const present =
  act =>
  async (scene, role, ...args) => {
    const person = await scene.person(role)
    return person.device.isThere && (await act(person, scene, ...args))
  }

/** @param {Person} person @param {string} label @param {number} [clicks] */
async function press(person, label, clicks) {
  const isPressed = await person.device.press(label, clicks)
  if (isPressed) Object.assign(person.expected, { link: undefined, isVisiting: false }, !person.isBanned && { reason: undefined })
  return isPressed
}

const button = (...labels) => present(async person => {
  for (const label of labels) if (await press(person, label)) return true
  return false
})

/** A method of the device after which the page starts anew. */
const restart = method => present(async person => {
  if (!person.device[method] || (method === 'turn' && person.device.tabs.length < 2)) return false
  person.expected = person.isBanned ? { reason: person.expected.reason } : {}
  await person.device[method]()
  if (method !== 'close') await loaded(person.device)
})

/** @param {string} path @param {(id: string, reason: string) => object} body @returns {Action} */
const expel = (path, body) => present(async (person, scene) => {
  const id = await scene.idOf(person)
  if (!id) return false
  person.expected = { reason: `for the sake of ${person.name}` }
  person.isBanned = path.includes('bans') && id
  await scene.site.operate(path.replace(':id', id), body(id, person.expected.reason))
})

/** @type {Record<string, Action>} */
export const ACTIONS = {
  /** Chooses the number of seats. Only a journey's first step does so. */
  seats: async (scene, seats) => {
    const { site } = scene
    scene.game = `bids${seats}`
    await site.activate(scene.game)
    await until(`the pack for ${seats}`, async () => (await Promise.all([1, 2, 3].map(node => site.get('/rulesets', node)))).every(sets => (sets.find(it => it.id === 'calm').seats?.max ?? 2) === Number(seats)))
  },
  find: button('Find an opponent'),
  cancel: button('Stop looking', 'Cancel'),
  decline: button('Decline'),
  invite: button('Invite a friend'),
  bot: button('Play against a bot'),
  again: button('Play again'),
  home: button('Back to the start', 'Leave'),
  help: button('Help'),
  resign: present(async person => (await press(person, 'Give up')) + (await press(person, 'Really give up?')) > 0),
  /** Opens the link that another person has, or had before they went away. */
  accept: async (scene, role, host) => {
    const [person, { link }] = [await scene.person(role), await scene.person(host)]
    if (!link || person.isBanned) return false
    await person.device.close()
    person.expected = {}
    await person.device.open(link)
    await loaded(person.device)
    const isFree = (await truthOf(scene.site)).battles.length === 0
    if ((await press(person, 'Join the game')) && isFree && person.device.context) person.expected.link = link
  },
  /** Only opens a link that another person once had. */
  visit: async (scene, role, host) => {
    const [person, { oldLink }] = [await scene.person(role), await scene.person(host)]
    if (!oldLink || person.isBanned || !person.device.context || person.link) return false
    if (!person.device.isThere || (await person.device.screen()).name !== 'lobby') return false
    await person.device.close()
    person.expected = { isVisiting: true }
    await person.device.open(oldLink)
    await loaded(person.device)
  },
  fail: present(({ device }, _, kind) => (device.failOnce ? device.failOnce(kind) : false)),
  /** A visitor who has never played has no player to take along. */
  device: present(async (person, scene) => !person.expected.reason && Boolean(await scene.idOf(person)) && (await restart('changeDevice')(scene, person.role))),
  bid: present(async (person, scene, text = '5') => promptOf(await truthOf(scene.site), person.name) !== undefined && (await person.device.bid(text, true))),
  type: present(async (person, scene) => {
    const prompt = promptOf(await truthOf(scene.site), person.name)
    if (!prompt || !person.device.context || person.expected.reason) return false
    await person.device.bid('42', false)
    person.expected.typed = { text: '42', prompt }
  }),
  /** Double-clicks the look's button. */
  doublepass: present(async (person, scene) => {
    const count = async () => {
      const battle = (await truthOf(scene.site)).battles.find(({ names }) => names.includes(person.name))
      return battle?.bids && battle.round + Number(battle.bids[battle.names.indexOf(person.name)] !== null)
    }
    const before = await count()
    if (!before || !(await press(person, 'Pass', 2))) return false
    await pause(300)
    if ((await count()) > before + 1) scene.findings.push(new Finding('picture', 'double-click', `${person.name} has answered two prompts`))
  }),
  doubleresign: present(async (person, scene) => {
    if (!(await press(person, 'Give up', 2))) return false
    await pause(300)
    if ((await person.device.screen()).name !== 'battle') scene.findings.push(new Finding('picture', 'double-resign', `${person.name} has given up`))
    await person.device.tab.evaluate(() => document.activeElement.blur())
  }),
  close: restart('close'),
  reload: restart('reload'),
  duplicate: restart('duplicate'),
  turn: restart('turn'),
  history: restart('backAndForward'),
  /** Opens the page again, or returns to a frozen tab. */
  open: async (scene, role) => {
    const { device } = await scene.person(role)
    if (device.tabs.length > 0) return (await device.thaw?.()) ?? Boolean(device.thaw)
    await device.open()
    await loaded(device)
  },
  freeze: present(({ device }) => (device.freeze ? device.freeze() : false)),
  clock: present(({ device }, _, hours) => (device.setClock ? device.setClock(Number(hours)) : false)),
  wait: (_, seconds) => pause(1_000 * Number(seconds)),
  kick: expel('/v1/players/:id/kick', (_, reason) => ({ reason })),
  ban: expel('/v1/bans/put', (player, reason) => ({ player, reason })),
  unban: async (scene, role) => {
    const person = await scene.person(role)
    if (!person.isBanned) return false
    await scene.site.operate('/v1/bans/lift', { player: person.isBanned })
    await scene.site.everyNode(`/v1/players/${person.isBanned}`, ({ ban }) => !ban)
    person.isBanned = false
    if (!person.device.isThere) person.expected = {}
  },
  announce: async scene => {
    const text = `News <b>${Math.round(performance.now())}</b>`
    for (const person of scene.people.values()) {
      const isConnected = person.device.isThere && !person.expected.reason && (await scene.idOf(person))
      person.expected.announcement = isConnected ? text : undefined
    }
    await scene.site.operate('/v1/announce', { to: 'all', event: 'announcement', data: { text } })
  },
  /** The node is started again at once, because a browser's storage belongs to one node's address. */
  crash: async ({ site }, node, how = 'kill') => {
    await site.stopNode(Number(node), how)
    await site.restartNode()
  },
}
