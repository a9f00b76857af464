// A pack's look, in a sandboxed frame. It gets only what one viewer may see, and can only ask for a choice.

/** @import { Schema } from './form.js' */
/** @import { Json } from './json.js' */

/**
 * What a look draws; docs/rules.md describes the fields.
 * @typedef {object} Picture
 * @property {Json} view
 * @property {0 | 1 | 'spectator'} seat
 * @property {string[]} names
 * @property {Json[]} choices
 * @property {Schema[]} forms
 * @property {Json[]} optional
 * @property {Schema[]} optionalForms
 * @property {{type: string, data: Json}[]} messages
 * @property {{winner: number | null, reason: string} | null} end
 * @property {string} language
 * @property {number} turn Changes when what was typed is no longer needed.
 */
/** What a look says about its game. @typedef {{title: string, about: string, cover: string, teams: string[], offersChoices: boolean, offersOptional: boolean}} About */

const HEIGHT_MAX = 4_000
const TEXT_MAX = 500
const START_MS = 30_000

/** The files that run beside each look. @type {Promise<string[]> | undefined} */
let runtime

/** @param {string} path */
async function source(path) {
  const response = await fetch(new URL(path, import.meta.url))
  if (!response.ok) throw new Error(`${path}: HTTP ${response.status}`)
  return await response.text()
}

/** @param {unknown} value */
const text = (value, most = TEXT_MAX) => (typeof value === 'string' ? value.slice(0, most) : '')

export class Look {
  /** Set once the look has loaded. @type {About | undefined} */
  about
  /** Why it cannot draw. */
  error = ''
  #frame = document.createElement('iframe')
  #channel = new MessageChannel()
  #timer
  #drawn = ''
  #clocks = ''

  /**
   * @param {HTMLElement} place
   * @param {{code: string, assetsOf?: string, teams: Json[], title: string}} look `assetsOf` is the digest of its pack, if that has assets.
   * @param {{choose: (choice: Json, turn: number) => Promise<boolean>, changed: () => void}} listeners `choose` resolves to whether
   *   the choice was accepted. `changed` follows `about` and `error`.
   */
  constructor(place, { code, assetsOf, teams, title }, { choose, changed }) {
    this.code = code
    this.assetsOf = assetsOf
    const frame = this.#frame
    const report = (/** @type {string} */ error) => {
      clearTimeout(this.#timer)
      this.error = error
      frame.hidden = error !== ''
      changed()
    }
    this.#timer = setTimeout(report, START_MS, 'The look did not start.')
    const answer = async (/** @type {any} */ { json, turn, number }) => {
      const isAccepted = await choose(JSON.parse(String(json)), Number(turn))
      // The picture with the choice's result goes first.
      setTimeout(() => this.#channel.port1.postMessage({ number: Number(number), isAccepted }))
    }
    // The look can send anything here.
    this.#channel.port1.onmessage = ({ data }) => {
      if (data?.type === 'choose') answer(data)
      else if (data?.type === 'height') frame.style.height = `${Math.min(Number(data.height), HEIGHT_MAX)}px`
      else if (data?.type === 'open' && /^https?:\/\//i.test(data.link)) open(data.link, '_blank', 'noopener,noreferrer')
      else if (data?.type === 'error') report(text(data.error))
      else if (data?.type === 'about') {
        this.about = {
          title: text(data.title, 60),
          about: text(data.about),
          cover: text(data.cover, code.length * 8),
          teams: teams.map((_, at) => text(data.teams?.[at], 120)),
          offersChoices: data.offersChoices !== false,
          offersOptional: data.offersOptional === true,
        }
        report('')
      }
    }
    const start = async () => {
      frame.addEventListener('load', () => report('The look has left its frame.'))
      try {
        runtime ??= Promise.all(['../look/inside.js', '../dom.js', '../theme.css'].map(source))
        const [inside, dom, theme] = await runtime
        // The frame's origin has no name.
        frame.contentWindow?.postMessage({ inside, dom, theme, code, teams }, '*', [this.#channel.port2])
      } catch (error) {
        runtime = undefined
        report(String(error))
      }
    }
    frame.addEventListener('load', start, { once: true })
    frame.setAttribute('sandbox', 'allow-scripts allow-forms')
    // The look's relative URLs resolve against its frame.
    const path = assetsOf ? `../packs/${assetsOf}/frame.html` : '../look/frame.html'
    Object.assign(frame, { className: 'look', title, referrerPolicy: 'no-referrer', src: new URL(path, import.meta.url).href })
    place.append(frame)
  }

  /** @param {Picture} picture */
  draw(picture) {
    const json = JSON.stringify(picture)
    if (json !== this.#drawn) this.#channel.port1.postMessage((this.#drawn = json))
  }

  /** Gives the look both clocks, in whole seconds. @param {{running: boolean, turn?: number, total?: number}[]} clocks */
  setClocks(clocks) {
    const json = JSON.stringify(clocks, (_, value) => (typeof value === 'number' ? Math.ceil(value) : value))
    if (json !== this.#clocks) this.#channel.port1.postMessage((this.#clocks = json))
  }

  remove() {
    clearTimeout(this.#timer)
    this.#channel.port1.close()
    this.#frame.remove()
  }
}
