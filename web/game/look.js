// A pack's look, in a sandboxed frame. It gets only what one viewer may see, and can only ask for a choice.

/** @import { Schema } from './form.js' */
/** @import { Json } from './json.js' */
/** @import { Extent } from './scale.js' */

import { nextFit, UNSCALED } from './scale.js'

/**
 * What a look draws; docs/rules.md describes the fields.
 * @typedef {object} Picture
 * @property {Json} view
 * @property {number | 'spectator'} seat
 * @property {string[]} names
 * @property {number[]} [absent]
 * @property {Json[]} choices
 * @property {Schema[]} forms
 * @property {Json[]} optional
 * @property {Schema[]} optionalForms
 * @property {{type: string, data: Json}[]} messages
 * @property {{winner: number | null, reason: string, places?: number[], winners?: number[]} | null} end
 * @property {Json} [pending]
 * @property {boolean} [isConnected]
 * @property {{seat: number, text: string}[]} [postBattleChat]
 * @property {string} language
 * @property {number} turn Changes when what was typed is no longer needed.
 */
/** What a look says about its game. @typedef {{title: string, about: string, cover: string, teams: string[], offersChoices: boolean, offersOptional: boolean}} About */

/**
 * @typedef {object} Owner
 * @property {(choice: Json, turn: number) => Promise<boolean>} choose Resolves to whether the choice was accepted.
 * @property {(text: string) => void} [sendPostBattleChat]
 * @property {() => void} changed Follows `about`, `error`, `warning` and `isWide`.
 * @property {boolean} [scales] Whether a look that exports `fit` is scaled down until it fits.
 * @property {() => Promise<string>} [findNode] Resolves to the URL of a node that answers.
 * @property {{get: () => string | undefined, set: (json: string) => void}} [storage] Keeps the look's `localStorage`.
 */

const HEIGHT_MAX = 4_000
const TEXT_MAX = 500
const STORED_CHARS_MAX = 100_000
const START_MS = 30_000
/** A frame that has not answered this long after it has loaded shows the browser's error page. */
const ANSWER_MS = 3_000
const RETRY_MS_MAX = 15_000
/** A look that has kept its size this long has adapted to its frame. */
const SETTLED_MS = 120
const RUNTIME = {
  inside: 'look/inside.js',
  assets: 'look/assets.js',
  size: 'look/size.js',
  storage: 'look/storage.js',
  dom: 'dom.js',
  theme: 'theme.css',
}

/** The node from which looks are loaded. */
let node = new URL('../..', import.meta.url).href
/** The query that names the version of the page's files, if it has one. */
const VERSION = new URL(import.meta.url).search
/** The files that run beside each look, by their keys. @type {Record<string, string>} */
const runtime = {}

/** @param {[string, string]} file */
async function fetchRuntime([key, path]) {
  if (runtime[key]) return
  const response = await fetch(new URL(`web/${path}${VERSION}`, node))
  if (!response.ok) throw new Error(`${path}: HTTP ${response.status}`)
  runtime[key] = await response.text()
}

/** @param {string | undefined} json */
function storedItems(json) {
  try {
    return [...new Map(JSON.parse(json ?? '[]'))]
  } catch {
    return []
  }
}

/** @param {unknown} value */
const text = (value, most = TEXT_MAX) => (typeof value === 'string' ? value.slice(0, most) : '')

export class Look {
  /** Set once the look has loaded. @type {About | undefined} */
  about
  /** Why it cannot draw. */
  error = ''
  /** Its last error, even if it still draws. */
  warning = ''
  #wantsWidth = false
  #scales = false
  #fit = UNSCALED
  #isActualSize = false
  /** The size of the window at the last measurement. */
  #window = { width: innerWidth, height: innerHeight }
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #fitTimer
  /** Takes the next step with the look's last measurement. */
  #refit = () => {}
  #place
  #look
  #owner
  /** @type {{frame: HTMLIFrameElement, port: MessagePort, node: string} | undefined} */
  #running
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer
  #failures = 0
  #isMoving = false
  #drawn = ''
  #clocks = ''

  /**
   * @param {HTMLElement} place
   * @param {{code: string, assetsOf?: string, teams: Json[], title: string}} look `assetsOf` is the digest of its pack, if that has assets.
   * @param {Owner} owner
   */
  constructor(place, look, owner) {
    this.code = look.code
    this.assetsOf = look.assetsOf
    this.#place = place
    this.#look = look
    this.#owner = owner
    this.#start()
  }

  /** Whether it uses all the width that it gets. */
  get isWide() {
    return this.#wantsWidth || this.#fit.scale !== undefined
  }

  /** Undefined unless the look is too large for its frame. */
  get isActualSize() {
    return (this.#fit.scale ?? 1) < 1 ? this.#isActualSize : undefined
  }

  /** Switches between the size at which the look fits and its own. */
  toggleSize() {
    this.#isActualSize = !this.#isActualSize
    this.#scaleTo(this.#fit)
    // After a quick switch back, the look reports nothing new.
    this.#refitSoon()
  }

  /** Searches for the scale again, from full size. A board that did so after every move would jump. */
  resetFit() {
    if (this.#fit.scale === undefined) return
    this.#scaleTo({ ...UNSCALED, scale: 1 })
    this.#refitSoon()
  }

  #refitSoon() {
    clearTimeout(this.#fitTimer)
    if (this.#scales) this.#fitTimer = setTimeout(this.#refit, SETTLED_MS)
  }

  /** @param {typeof UNSCALED} fit */
  #scaleTo(fit) {
    this.#fit = fit
    this.#place.classList.toggle('scaled', fit.scale !== undefined)
    this.#place.style.setProperty('--scale', String(this.#isActualSize ? 1 : (fit.scale ?? 1)))
    this.#owner.changed()
  }

  /** @param {Extent[]} extents @param {HTMLIFrameElement} frame */
  #measured(extents, frame) {
    if (this.#isActualSize || frame.clientWidth === 0) return
    const mayGrow = innerWidth !== this.#window.width || innerHeight > this.#window.height
    this.#window = { width: innerWidth, height: innerHeight }
    if (mayGrow) this.resetFit()
    // A measurement of an earlier frame is followed by a new one. Scroll bars make up the difference.
    const isCurrent = [frame.clientWidth, frame.clientHeight].every((length, axis) => Math.abs(length - extents[axis].frame - 10) <= 11)
    if (!isCurrent) return
    const next = nextFit(this.#fit, extents)
    if (next === this.#fit) return
    this.#scaleTo(next)
    // A frame that already had all free space stays as it is, and the look reports nothing new.
    if (!next.before) this.#refitSoon()
  }

  /** Starts the look again from another node, if it has assets and the one that serves them has died. */
  async followNode() {
    if (!this.assetsOf || this.#isMoving) return
    this.#isMoving = true
    node = (await this.#owner.findNode?.()) ?? node
    this.#isMoving = false
    if (this.#running && this.#running.node !== node) this.#start()
  }

  #start() {
    this.remove()
    const { code, assetsOf, teams, title } = this.#look
    const [frame, { port1: port, port2 }] = [document.createElement('iframe'), new MessageChannel()]
    const running = (this.#running = { frame, port, node })
    const retry = async () => {
      node = (await this.#owner.findNode?.()) ?? node
      if (running !== this.#running) return
      if (++this.#failures > 1) this.#report('It could not be loaded yet.')
      this.#start()
    }
    const hand = async () => {
      frame.addEventListener('load', () => this.#report('The look has left its frame.'))
      const hasRuntime = await Promise.all(Object.entries(RUNTIME).map(fetchRuntime)).catch(() => false)
      if (running !== this.#running) return
      this.#after(Math.min(ANSWER_MS * 2 ** this.#failures, RETRY_MS_MAX), retry)
      const stored = { items: storedItems(this.#owner.storage?.get()), charsMax: STORED_CHARS_MAX }
      const space = {
        width: innerWidth - (innerWidth > innerHeight ? 344 : 24),
        height: innerHeight - (innerWidth > innerHeight ? 64 : 180),
      }
      // The frame's origin has no name.
      if (hasRuntime) frame.contentWindow?.postMessage({ ...runtime, code, teams, stored, space }, '*', [port2])
    }
    this.#after(START_MS, retry)
    port.onmessage = ({ data }) => this.#hear(data, running)
    for (const json of [this.#clocks, this.#drawn]) if (json) port.postMessage(json)
    frame.addEventListener('load', hand, { once: true })
    frame.setAttribute('sandbox', 'allow-scripts allow-forms')
    // The look's relative URLs resolve against its frame.
    const src = new URL(`web/${assetsOf ? `packs/${assetsOf}` : 'look'}/frame.html${VERSION}`, node).href
    this.#place.append(
      Object.assign(frame, {
        className: 'look',
        title,
        referrerPolicy: 'no-referrer',
        allow: 'autoplay *',
        hidden: this.error !== '',
        src,
      }),
    )
  }

  /** @param {number} ms @param {() => void} act Replaces what was to happen. */
  #after(ms, act) {
    clearTimeout(this.#timer)
    this.#timer = setTimeout(act, ms)
  }

  /** @param {string} error */
  #report(error) {
    clearTimeout(this.#timer)
    this.error = error
    if (this.#running) this.#running.frame.hidden = error !== ''
    this.#owner.changed()
  }

  /** The look can send anything here. @param {any} data @param {{frame: HTMLIFrameElement, port: MessagePort}} running */
  async #hear(data, { frame, port }) {
    switch (data?.type) {
      case 'started':
        this.#failures = 0
        return this.#after(START_MS, () => this.#report('The look did not start.'))
      case 'choose': {
        const isAccepted = await this.#owner.choose(JSON.parse(String(data.json)), Number(data.turn))
        // The picture with the choice's result goes first.
        return void setTimeout(() => port.postMessage({ number: Number(data.number), isAccepted }))
      }
      case 'chat':
        return this.#owner.sendPostBattleChat?.(String(data.text))
      case 'size': {
        frame.style.setProperty('--height', `${Math.min(Number(data.height), HEIGHT_MAX)}px`)
        frame.classList.toggle('tall', data.isTall === true)
        const extents = [0, 1].map(axis => ({ content: Number(data.extents?.[axis]?.content), frame: Number(data.extents?.[axis]?.frame) }))
        this.#refit = () => this.#measured(extents, frame)
        this.#refitSoon()
        if (this.#wantsWidth === (data.isWide === true)) return
        this.#wantsWidth = !this.#wantsWidth
        return this.#owner.changed()
      }
      case 'frame':
        return port.postMessage({ frame: [frame.clientWidth, frame.clientHeight] })
      case 'open':
        return void (/^https?:\/\//i.test(data.link) && open(data.link, '_blank', 'noopener,noreferrer'))
      case 'store':
        return this.#owner.storage?.set(text(data.json, STORED_CHARS_MAX))
      case 'unreachable':
        return await this.followNode()
      case 'warning':
        if (this.warning === text(data.warning)) return
        this.warning = text(data.warning)
        return this.#owner.changed()
      case 'error':
        return this.#report(text(data.error))
      case 'about':
        this.#scales = this.#owner.scales === true && data.fit === true
        this.about = {
          title: text(data.title, 60),
          about: text(data.about),
          cover: text(data.cover, this.code.length * 8),
          teams: this.#look.teams.map((_, at) => text(data.teams?.[at], 120)),
          offersChoices: data.offersChoices !== false,
          offersOptional: data.offersOptional === true,
        }
        this.#report('')
    }
  }

  /** @param {Picture} picture */
  draw(picture) {
    const json = JSON.stringify(picture)
    if (json !== this.#drawn) this.#running?.port.postMessage((this.#drawn = json))
  }

  /** Gives the look both clocks, in whole seconds. @param {{running: boolean, turn?: number, total?: number}[]} clocks */
  setClocks(clocks) {
    const json = JSON.stringify(clocks, (_, value) => (typeof value === 'number' ? Math.ceil(value) : value))
    if (json !== this.#clocks) this.#running?.port.postMessage((this.#clocks = json))
  }

  remove() {
    clearTimeout(this.#timer)
    clearTimeout(this.#fitTimer)
    this.#fit = UNSCALED
    this.#place.classList.remove('scaled')
    this.#running?.port.close()
    this.#running?.frame.remove()
    this.#running = undefined
  }
}
