// Fields for a choice that is not listed, made from the schema of its form.

import { h } from '../dom.js'
import { hasOwn, isObject, label, same } from './json.js'

/** @import { Child } from '../dom.js' */
/** @import { Json } from './json.js' */

/**
 * @typedef {object} Schema
 * @property {'integer' | 'number' | 'boolean' | 'string' | 'array' | 'object'} [type]
 * @property {string} [title]
 * @property {string} [description]
 * @property {Json} [default]
 * @property {Json[]} [examples]
 * @property {Json[]} [enum]
 * @property {Json} [const]
 * @property {number} [minimum]
 * @property {number} [maximum]
 * @property {number} [multipleOf]
 * @property {number} [minLength]
 * @property {number} [maxLength]
 * @property {Schema} [items]
 * @property {number} [minItems]
 * @property {number} [maxItems]
 * @property {boolean} [uniqueItems]
 * @property {Record<string, Schema>} [properties]
 * @property {string[]} [required]
 */
/** @typedef {{send: string, add: string, remove: string}} FormWords */
/** What has been entered. `edition` counts the changes that move fields. @typedef {{value: any, edition: number, schema: Schema}} Draft */

/** @type {FormWords} */
const ENGLISH = { send: 'Send', add: 'Add', remove: 'Remove' }
/** Text that may be longer gets several lines. */
const LINE_MAX = 120

/** The items of a list that is entered by picking them in order. @param {Schema} schema */
const picks = schema => (schema.uniqueItems ? schema.items?.enum : undefined)

/** The value with which a field starts; undefined if it starts empty. @param {Schema} schema @returns {any} */
function initial(schema) {
  if (schema.default !== undefined) return JSON.parse(JSON.stringify(schema.default))
  if (schema.const !== undefined) return schema.const
  if (schema.enum) return schema.enum[0]
  if (schema.type === 'array') return Array.from({ length: picks(schema) ? 0 : (schema.minItems ?? 0) }, () => initial(schema.items ?? {}))
  if (schema.type === 'object')
    return Object.fromEntries(
      Object.entries(schema.properties ?? {})
        .filter(([name, part]) => schema.required?.includes(name) || part.default !== undefined)
        .map(([name, part]) => [name, initial(part)]),
    )
  return schema.type === 'boolean' ? false : schema.type === 'string' ? '' : undefined
}

/** What stays the same in a form while its limits, options and texts follow the game. @param {Schema} schema @returns {unknown} */
const shapeOf = ({ type, const: constant, enum: options, items, properties = {}, required }) => [
  type,
  constant,
  Boolean(options),
  items && shapeOf(items),
  Object.entries(properties).map(([name, part]) => [name, shapeOf(part)]),
  required,
]

/** Returns an entered value without the options that are no longer offered. @param {Schema} schema @param {any} value @returns {any} */
function fitted(schema, value) {
  const isAmong = (/** @type {Json[]} */ options, /** @type {Json} */ item) => options.some(option => same(option, item))
  if (schema.enum) return value === undefined || isAmong(schema.enum, value) ? value : initial(schema)
  const options = picks(schema)
  if (Array.isArray(value))
    return options ? value.filter(item => isAmong(options, item)) : value.map(item => fitted(schema.items ?? {}, item))
  return isObject(value)
    ? Object.fromEntries(Object.entries(value).map(([name, part]) => [name, fitted(schema.properties?.[name] ?? {}, part)]))
    : value
}

/** The forms of one player. What is entered survives redrawing, a refusal, and a change of the form's limits. */
export class Forms {
  /** @type {Map<string, Draft>} */
  #drafts = new Map()
  #round = 0
  #redraw

  /** @param {() => void} redraw */
  constructor(redraw) {
    this.#redraw = redraw
  }

  /** What has been entered, as JSON that can be stored and set again. */
  get drafts() {
    return [...this.#drafts]
  }

  set drafts(entries) {
    this.#drafts = new Map(entries)
    this.#round += 1
  }

  /** Empties all fields. */
  clear() {
    this.#drafts.clear()
    this.#round += 1
  }

  /** @param {Schema[]} schemas @param {(value: Json) => void} send @param {FormWords} [words] */
  draw(schemas, send, words = ENGLISH) {
    const shapes = schemas.map(schema => JSON.stringify(shapeOf(schema)))
    return schemas.map((schema, at) => {
      const alike = schemas.filter((_, other) => shapes[other] === shapes[at])
      const key = alike.length === 1 ? shapes[at] : `${shapes[at]} ${alike.indexOf(schema)} of ${alike.length}`
      const draft = this.#drafts.get(key) ?? { value: initial(schema), edition: 0, schema }
      const isUntouched = JSON.stringify(draft.value) === JSON.stringify(initial(draft.schema))
      if (JSON.stringify(schema) !== JSON.stringify(draft.schema))
        Object.assign(draft, { schema, value: isUntouched ? initial(schema) : fitted(schema, draft.value) })
      this.#drafts.set(key, draft)
      const moved = () => {
        draft.edition += 1
        this.#redraw()
      }
      const onsubmit = (/** @type {Event} */ event) => {
        event.preventDefault()
        send(JSON.parse(JSON.stringify(draft.value ?? null)))
      }
      const fields = field(schema, '', draft.value, value => (draft.value = value), { draft, moved, words, isRequired: true })
      return h('form', { key: `${this.#round} ${key}`, class: 'form', onsubmit }, fields, h('button', { class: 'first' }, words.send))
    })
  }
}

/**
 * @param {Schema} schema
 * @param {string} name Shown if the schema has no title.
 * @param {any} value
 * @param {(value: any) => void} set
 * @param {{draft: Draft, moved: () => void, words: FormWords, isRequired: boolean}} context
 * @returns {Child}
 */
function field(schema, name, value, set, context) {
  const { draft, moved, words, isRequired } = context
  const title = schema.title ?? name
  const hint = schema.description && h('small', { class: 'soft' }, schema.description)
  /** @param {string} tag @param {import('../dom.js').Attributes} attributes @param {Child} [inside] */
  const control = (tag, attributes, inside) =>
    h(
      'label',
      { class: 'field' },
      title && h('span', null, title),
      h(tag, { key: draft.edition, 'aria-label': !title && words.send, ...attributes }, inside),
      hint,
    )
  const group = (/** @type {Child[]} */ ...inside) => h('fieldset', null, title && h('legend', null, title), inside, hint)
  const action = (/** @type {Child} */ text, /** @type {() => void} */ change, attributes = {}) =>
    h('button', { type: 'button', onclick: () => (change(), moved()), ...attributes }, text)

  if (schema.const !== undefined && isRequired) return h('b', { class: 'constant' }, label(schema.const))
  const options =
    schema.const !== undefined ? [schema.const] : (schema.enum ?? (schema.type === 'boolean' && !isRequired ? [true, false] : undefined))
  if (options) {
    const onchange = (/** @type {any} */ { target }) => set(target.value === '' ? undefined : options[target.value])
    return control('select', { onchange }, [
      !isRequired && h('option', { value: '' }, '–'),
      options.map((option, at) => h('option', { value: at, selected: same(option, value) }, label(option))),
    ])
  }
  if (schema.type === 'boolean')
    return control('input', { type: 'checkbox', checked: value === true, onchange: ({ target }) => set(target.checked) })
  if (schema.type === 'string') {
    // The server checks lengths: the browser would count UTF-16 units.
    const oninput = (/** @type {any} */ { target }) => set(target.value === '' && !isRequired ? undefined : target.value)
    const shared = { oninput, required: isRequired && (schema.minLength ?? 0) > 0, autocomplete: 'off', autocapitalize: 'off' }
    return (schema.maxLength ?? 0) > LINE_MAX ? control('textarea', shared, value) : control('input', { type: 'text', value, ...shared })
  }
  if (schema.type === 'integer' || schema.type === 'number') {
    const { minimum, maximum: max } = schema
    const step = schema.type === 'number' ? undefined : (schema.multipleOf ?? 1)
    // Browsers count steps from the minimum.
    const min = step && minimum !== undefined ? Math.ceil(minimum / step) * step : minimum
    const placeholder = min !== undefined && max !== undefined && `${min} – ${max}`
    return control('input', {
      type: 'number',
      value,
      min,
      max,
      step: step ?? 'any',
      placeholder,
      required: isRequired,
      oninput: ({ target }) => set(target.value === '' ? undefined : target.valueAsNumber),
    })
  }
  if (value === undefined) return group(action(words.add, () => set(initial(schema))))
  const omit = !isRequired && action(words.remove, () => set(undefined))
  if (schema.type === 'object') {
    const own = (/** @type {string} */ key) => (hasOwn(value, key) ? value[key] : undefined)
    // An assignment to `__proto__` would not add a member.
    const setter = (/** @type {string} */ key) => (/** @type {unknown} */ next) =>
      Object.defineProperty(value, key, { value: next, writable: true, enumerable: true, configurable: true })
    return group(
      Object.entries(schema.properties ?? {}).map(([key, part]) =>
        field(part, key, own(key), setter(key), { ...context, isRequired: schema.required?.includes(key) ?? false }),
      ),
      omit,
    )
  }
  /** @type {any[]} */
  const list = value
  const isFull = list.length >= (schema.maxItems ?? Number.POSITIVE_INFINITY)
  const items = picks(schema)?.map(item => {
    const at = list.findIndex(picked => same(picked, item))
    return action([at >= 0 && h('b', null, `${at + 1}. `), label(item)], () => (at >= 0 ? list.splice(at, 1) : list.push(item)), {
      'aria-pressed': String(at >= 0),
      disabled: at < 0 && isFull,
    })
  })
  if (items) return group(items, omit)
  const rows = list.map((item, at) =>
    h(
      'div',
      { class: 'item' },
      field(schema.items ?? {}, String(at + 1), item, next => (list[at] = next), { ...context, isRequired: true }),
      list.length > (schema.minItems ?? 0) && action('×', () => list.splice(at, 1), { 'aria-label': words.remove }),
    ),
  )
  return group(rows, !isFull && action(words.add, () => list.push(initial(schema.items ?? {}))), omit)
}
