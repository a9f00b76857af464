// Any JSON as a compact tree, in which boards are boards, lists of like things are tables, and what is new is marked.

import { h } from '../dom.js'
import { count } from '../words.js'
import { hasOwn, isObject, isTree, label, merged, partners, same, short, weight, word } from './json.js'

/** @import { Child } from '../dom.js' */
/** @import { Json } from './json.js' */

/** A thing of a list that is no longer than this stands in one line with the others. */
const CHIP_CHARS = 36
const COLUMNS_MAX = 8
/** Longer lists show their beginning. */
const LIST_MAX = 60
/** A branch with more single values is folded until somebody opens it, and all are once the tree has `OPEN_MAX`. */
const BRANCH_MAX = 150
const OPEN_MAX = 400

/** Which branches are open, and how the page is drawn again when that changes. */
export const trees = { folds: /** @type {Map<string, boolean>} */ (new Map()), redraw: () => {} }

/** What of this tree has been open so far. */
let used = 0

/**
 * A value, with the marks of what is not as it was before. Where nothing shall be marked, `before` is the value itself.
 * @param {string} pane names the tree: what is folded stays so
 * @param {Json} value
 * @param {Json | undefined} before
 */
export function tree(pane, value, before) {
  used = 0
  return h('div', { class: 'tree' }, isObject(value) ? fields(value, before, pane) : row('', value, before, pane))
}

/** @param {{[key: string]: Json}} value @param {Json | undefined} before @param {string} path @returns {Child} */
function fields(value, before, path) {
  const old = isObject(before) ? before : {}
  const gone = Object.keys(old).filter(key => !hasOwn(value, key))
  return [
    Object.entries(value).map(([key, part]) => row(key, part, hasOwn(old, key) ? old[key] : undefined, `${path}.${key}`)),
    gone.map(key =>
      h('div', { class: 'row named gone' }, h('span', { class: 'key' }, key), ' ', h('del', null, short(label(old[key]), CHIP_CHARS))),
    ),
  ]
}

/**
 * A name with its value behind it, or below it.
 * @param {string} key
 * @param {Json} value
 * @param {Json | undefined} before
 * @param {string} path
 * @returns {HTMLElement}
 */
export function row(key, value, before, path) {
  const name = key !== '' && [h('span', { class: 'key' }, key), ' ']
  const line = inline(value, before, path)
  if (line !== null) return h('div', { class: name ? 'row named' : 'row' }, name, h('span', { class: 'value' }, line))
  const inside = /** @type {Json[] | {[key: string]: Json}} */ (value)
  const size = weight(value, BRANCH_MAX + 1)
  if (key !== '' && !trees.folds.has(path)) trees.folds.set(path, size <= BRANCH_MAX && used + size <= OPEN_MAX)
  const open = key === '' || trees.folds.get(path) === true
  if (open) used += size
  const many = Array.isArray(inside) ? count(inside.length, 'item') : count(Object.keys(inside).length, 'field')
  const fold = () => {
    trees.folds.set(path, !open)
    trees.redraw()
  }
  return h(
    'div',
    { class: 'branch' },
    key !== '' &&
      h(
        'button',
        { type: 'button', class: 'fold', 'aria-expanded': String(open), onclick: fold },
        h('span', { class: 'key' }, key),
        !open && [' ', h('span', { class: 'soft' }, many)],
        !open && !same(value, before) && h('ins', null, 'changed'),
      ),
    open && h('div', { class: 'inside' }, body(inside, before, path)),
  )
}

/** What fits into a line, or null. @param {Json} value @param {Json | undefined} before @param {string} path @returns {Child | null} */
function inline(value, before, path) {
  if (!isTree(value)) return scalar(value, before)
  if (!Array.isArray(value)) {
    const text = label(value)
    if (text.length > CHIP_CHARS || Object.values(value).some(isTree)) return null
    return marked(text, same(value, before), isTree(before) && text !== label(before) ? label(before) : undefined)
  }
  if (value.length === 0) return marked('none', same(value, before), undefined, 'soft')
  const isShort = (/** @type {Json} */ part) =>
    !isTree(part) || (isObject(part) && !Object.values(part).some(isTree) && label(part).length <= CHIP_CHARS)
  if (!value.every(isShort)) return null
  const all = merged(value, Array.isArray(before) ? before : [])
  return [
    cut(all, path).map(({ value: part, is }) => [
      h(is === 'new' ? 'ins' : is === 'gone' ? 'del' : 'span', { class: `chip ${kind(part)}` }, label(part)),
      ' ',
    ]),
    more(all.length, path),
  ]
}

/** @param {Json} value @param {Json | undefined} before */
function scalar(value, before) {
  const old = before === undefined || same(value, before) ? undefined : isTree(before) ? label(before) : word(before)
  return marked(word(value), same(value, before), old, kind(value))
}

/** @param {Json} value */
const kind = value => (value === null || value === false ? 'soft' : typeof value === 'number' ? 'number' : '')

/** @param {string} text @param {boolean} isOld @param {string} [was] @param {string} [look] @returns {Child} */
function marked(text, isOld, was, look = '') {
  if (isOld) return h('span', { class: look }, text)
  return [h('ins', { class: look }, text), was !== undefined && h('small', { class: 'was' }, ' was ', short(was, CHIP_CHARS))]
}

/** @param {Json[] | {[key: string]: Json}} value @param {Json | undefined} before @param {string} path @returns {Child} */
function body(value, before, path) {
  if (!Array.isArray(value)) return fields(value, before, path)
  const old = partners(value, before)
  const shown = cut(value, path)
  const lost = Array.isArray(before) ? before.length - old.filter(thing => thing !== undefined).length : 0
  const rest = [more(value.length, path), lost > 0 && h('p', { class: 'lost' }, h('del', null, `${lost} removed`))]
  if (isBoard(value)) return [board(shown, old), rest]
  const columns = columnsOf(value)
  if (columns === null) return [shown.map((part, at) => row(String(at), part, old[at], `${path}.${at}`)), rest]
  return [
    h(
      'div',
      { class: 'wide' },
      h(
        'table',
        null,
        h(
          'thead',
          null,
          h(
            'tr',
            null,
            columns.map(name => h('th', { scope: 'col' }, name)),
          ),
        ),
        h(
          'tbody',
          null,
          shown.map((thing, at) =>
            h(
              'tr',
              null,
              columns.map(name => h('td', null, cell(thing, old[at], name))),
            ),
          ),
        ),
      ),
    ),
    rest,
  ]
}

/** @param {Json} thing @param {Json | undefined} before @param {string} name */
function cell(thing, before, name) {
  const [value, old] = [thing, before].map(from => (isObject(from) && hasOwn(from, name) ? from[name] : undefined))
  if (value === undefined) return old === undefined ? '' : h('del', null, label(old))
  return h(
    same(value, old) ? 'span' : 'ins',
    { class: kind(value), title: old !== undefined && !same(value, old) && `was ${label(old)}` },
    label(value),
  )
}

/** Rows of the same length, with one value on each place. @param {Json[]} value @returns {value is Json[][]} */
const isBoard = value =>
  value.length > 1 &&
  value.every(
    line =>
      Array.isArray(line) &&
      line.length > 1 &&
      line.length === /** @type {Json[]} */ (value[0]).length &&
      line.every(place => !isTree(place) && word(place).length <= 12),
  )

/** @param {Json[]} lines @param {(Json | undefined)[]} before */
function board(lines, before) {
  const place = (/** @type {Json} */ value, /** @type {Json | undefined} */ old) =>
    h(
      'td',
      null,
      h(
        value === old ? 'span' : 'ins',
        { class: kind(value), title: value !== old && old !== undefined && `was ${label(old)}` },
        value === null ? '·' : word(value),
      ),
    )
  return h(
    'div',
    { class: 'wide' },
    h(
      'table',
      { class: 'board' },
      h(
        'tbody',
        null,
        lines.map((line, y) =>
          h(
            'tr',
            null,
            /** @type {Json[]} */ (line).map((value, x) => place(value, /** @type {Json[] | undefined} */ (before[y])?.[x])),
          ),
        ),
      ),
    ),
  )
}

/** The columns of a list that reads well as a table, or null. @param {Json[]} things */
function columnsOf(things) {
  if (things.length < 2 || !things.every(isObject)) return null
  const names = [...new Set(things.flatMap(Object.keys))]
  const fits = (/** @type {Json} */ value) => !isTree(value) || label(value).length <= CHIP_CHARS
  return names.length <= COLUMNS_MAX && things.every(thing => Object.values(thing).every(fits)) ? names : null
}

/** @template T @param {T[]} list @param {string} path */
const cut = (list, path) => (trees.folds.get(`${path}+`) ? list : list.slice(0, LIST_MAX))

/** @param {number} length @param {string} path */
function more(length, path) {
  if (length <= LIST_MAX) return null
  const all = trees.folds.get(`${path}+`) === true
  const turn = () => {
    trees.folds.set(`${path}+`, !all)
    trees.redraw()
  }
  return h(
    'button',
    { type: 'button', class: 'fold', 'aria-expanded': String(all), onclick: turn },
    all ? 'fewer' : `${length - LIST_MAX} more`,
  )
}
