// Elements made by functions, and a page that is changed into a new picture of itself.
//
// Views build what they want to show anew each time. `show` then changes the page only where it differs, so that focus,
// scrolling, typed text and the browser's translation stay. An element that a view keeps and shows again is left as it
// is. Whatever is given as a child becomes text or an element, never markup.

/** @typedef {Node | string | number | null | undefined | false | Child[]} Child */
/** @typedef {Record<string, string | number | boolean | null | undefined | ((event: any) => void)>} Attributes */

const SVG = 'http://www.w3.org/2000/svg'
/** The handlers of an element by their names, so that they can pass to another one. @type {WeakMap<Node, Record<string, unknown>>} */
const handlers = new WeakMap()
/** The elements that `h` and `svg` have made. @type {WeakSet<Node>} */
const made = new WeakSet()
/** The elements that have been shown, and for a field the value that it was last drawn with. @type {WeakMap<Node, Value>} */
const drawn = new WeakMap()
/** The nodes that a view has shown more than once. They belong to it, and are never changed. @type {WeakSet<Node>} */
const kept = new WeakSet()
/** The elements that were last drawn with the attribute `open`. @type {WeakSet<Node>} */
const drawnOpen = new WeakSet()
/** The children that an element was last drawn with. A translation may have put others in their places. @type {WeakMap<Node, Node[]>} */
const contents = new WeakMap()
/** What a text or a label was last drawn with. A translation may have changed it in place. @type {WeakMap<Node, string | null>} */
const written = new WeakMap()
/** The attributes that browsers translate. */
const LABELS = ['alt', 'aria-label', 'placeholder', 'title']
/** While a view draws: the node of the page that each placeholder stands for. @type {Map<ChildNode, Node> | undefined} */
let placeholders

/** @typedef {string | boolean | undefined} Value */

/**
 * `h('p', { class: 'soft' }, 'text')`. An attribute that is null, undefined or false is left out; `key` tells siblings apart.
 * @param {string} tag
 * @param {Attributes | null} [attributes]
 * @param {Child[]} children
 * @returns {HTMLElement}
 */
export function h(tag, attributes, ...children) {
  return fill(document.createElement(tag), attributes, children)
}

/**
 * The same for a part of a drawing.
 * @param {string} tag
 * @param {Attributes | null} [attributes]
 * @param {Child[]} children
 * @returns {SVGElement}
 */
export function svg(tag, attributes, ...children) {
  return fill(/** @type {SVGElement} */ (document.createElementNS(SVG, tag)), attributes, children)
}

/**
 * @template {HTMLElement | SVGElement} E
 * @param {E} element
 * @param {Attributes | null | undefined} attributes
 * @param {Child[]} children
 */
function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (value === null || value === undefined || value === false) continue
    if (typeof value === 'function') handle(element, { ...handlers.get(element), [name]: value })
    else if (name === 'key') element.dataset.key = String(value)
    else element.setAttribute(name, value === true && !name.startsWith('aria-') ? '' : String(value))
  }
  for (const node of nodesOf(children)) {
    if (!placeholders || !node.isConnected) element.appendChild(node)
    else {
      // Moving it here would take its focus and its scroll position.
      kept.add(node)
      placeholders.set(element.appendChild(document.createComment('')), node)
    }
  }
  for (const label of element.attributes) if (LABELS.includes(label.name)) written.set(label, label.value)
  contents.set(element, [...element.childNodes])
  made.add(element)
  return element
}

/** Gives an element these handlers, and no others. @param {Element} element @param {Record<string, unknown>} wanted */
function handle(element, wanted) {
  const none = Object.fromEntries(Object.keys(handlers.get(element) ?? {}).map(name => [name, null]))
  Object.assign(element, none, wanted)
  handlers.set(element, wanted)
}

/** @param {Child} child @returns {Node[]} */
function nodesOf(child) {
  if (child === null || child === undefined || child === false) return []
  if (Array.isArray(child)) return child.flatMap(nodesOf)
  if (child instanceof DocumentFragment) return [...child.childNodes]
  if (child instanceof Node) return [child]
  const text = document.createTextNode(String(child))
  written.set(text, text.data)
  return [text]
}

/**
 * Changes what is in `place` into `children`.
 * @param {Element} place
 * @param {Child[]} children
 */
export function show(place, ...children) {
  render(place, () => children)
}

/**
 * Like `show`, for a view that may put an element of the page into a new one.
 * @param {Element} place
 * @param {() => Child} draw
 * @param {Node[]} [before] What the last call has returned. With it, any other child of `place` is left alone.
 */
export function render(place, draw, before) {
  const [focused, outer] = [document.activeElement, placeholders]
  const own = (placeholders = new Map())
  let shown
  try {
    shown = changeChildren(place, nodesOf(draw()), before)
  } finally {
    placeholders = outer
    for (const [placeholder, node] of own) placeholder.replaceWith(node)
  }
  // An element that was moved has lost the focus.
  if (focused instanceof HTMLElement && focused !== document.activeElement && focused.isConnected) {
    focused.focus({ preventScroll: true })
  }
  return shown
}

/** Only a node of the same kind can be changed into another. @param {Node} node */
function kindOf(node) {
  if (!(node instanceof Element)) return node.nodeName
  return JSON.stringify([node.nodeName, made.has(node), node.getAttribute('data-key'), node.getAttribute('name')])
}

/** @param {Node} parent @param {Node[]} children @param {Node[]} [before] */
function changeChildren(parent, children, before) {
  const present = [...parent.childNodes].filter(child => before?.includes(child) ?? true)
  const wanted = children.map(child => {
    const node = placeholders?.get(/** @type {ChildNode} */ (child)) ?? child
    placeholders?.delete(/** @type {ChildNode} */ (child))
    if (drawn.has(node) || node.parentNode === parent) kept.add(node)
    return node
  })
  const last = before ?? contents.get(parent)
  if (last && hasTranslationOf(parent, last, wanted)) {
    for (const [at, node] of last.entries()) if (node !== wanted[at]) change(node, wanted[at])
    return last
  }
  /** The children that can be changed, by kind and last first. @type {Map<string, Node[]>} */
  const spare = new Map()
  for (const child of [...present].reverse()) {
    if (!isChangeable(child)) continue
    const kind = kindOf(child)
    if (!spare.get(kind)?.push(child)) spare.set(kind, [child])
  }
  const shown = wanted.map(node => (kept.has(node) ? node : (spare.get(kindOf(node))?.pop() ?? node)))
  const staying = new Set(shown)
  for (const child of present) if (!staying.has(child)) child.remove()

  let next = parent.firstChild
  for (const [at, node] of shown.entries()) {
    while (next && !staying.has(next)) next = next.nextSibling
    const isInPlace = node === next || (node.parentNode === parent && node.contains(document.activeElement))
    if (isInPlace) next = node.nextSibling
    else parent.insertBefore(node, next)
    if (node !== wanted[at]) change(node, wanted[at])
    else if (node instanceof Element && !drawn.has(node)) {
      for (const element of [node, ...node.querySelectorAll('*')]) {
        drawn.set(element, valueIn(element))
        if (element.hasAttribute('open')) drawnOpen.add(element)
      }
    }
  }
  contents.set(parent, shown)
  return shown
}

/** A canvas has its picture in itself. @param {Node} node */
const isChangeable = node => !kept.has(node) && !(node instanceof HTMLCanvasElement)

/**
 * Whether the browser has put `font` elements in the places of texts, as Chrome does, and the same texts are wanted again.
 * @param {Node} parent
 * @param {Node[]} last
 * @param {Node[]} wanted
 */
function hasTranslationOf(parent, last, wanted) {
  const isAlike = (/** @type {Node} */ old, /** @type {Node} */ node) =>
    old instanceof Text
      ? node instanceof Text && written.get(old) === node.data
      : parent.contains(old) && (old === node || (isChangeable(old) && !kept.has(node) && kindOf(old) === kindOf(node)))
  const isTranslated = [...parent.childNodes].some(child => child.nodeName === 'FONT')
  return isTranslated && last.length === wanted.length && last.every((old, at) => isAlike(old, wanted[at]))
}

/** Changes a text or a label, unless it was last drawn with this value. @param {Node} node @param {string | null} value */
function write(node, value) {
  if ((written.get(node) ?? node.nodeValue) !== value) node.nodeValue = value
  written.set(node, value)
}

/** @param {Node} old @param {Node} wanted */
function change(old, wanted) {
  if (!(old instanceof Element && wanted instanceof Element)) return write(old, wanted.nodeValue)
  const [entered, value] = [valueIn(old), valueIn(wanted)]
  changeOpen(old, wanted.hasAttribute('open'))
  for (const { name } of [...old.attributes]) if (!wanted.hasAttribute(name) && name !== 'open') old.removeAttribute(name)
  for (const { name, value } of wanted.attributes) {
    const label = LABELS.includes(name) && old.getAttributeNode(name)
    if (label) write(label, value)
    else if (name === 'open' || old.getAttribute(name) === value) continue
    // The pages' content security policy refuses the attribute.
    else if (name === 'style') /** @type {HTMLElement} */ (old).style.cssText = value
    else old.setAttribute(name, value)
  }
  if (handlers.has(old) || handlers.has(wanted)) handle(old, handlers.get(wanted) ?? {})
  changeChildren(old, [...wanted.childNodes])
  if (value !== undefined) changeValue(/** @type {HTMLInputElement} */ (old), entered, value)
}

/** Details and dialogs stay as the user has left them, until they are drawn otherwise than before. @param {Element} element @param {boolean} isOpen */
function changeOpen(element, isOpen) {
  if (isOpen === drawnOpen.has(element)) return
  drawnOpen[isOpen ? 'add' : 'delete'](element)
  // Without this, a modal dialog would keep the rest of the page inert.
  if (!isOpen && element.localName === 'dialog') /** @type {HTMLDialogElement} */ (element).close?.()
  element.toggleAttribute('open', isOpen)
}

/** Returns what a field shows now; undefined for any other element. @param {Element} element @returns {Value} */
function valueIn(element) {
  if (element instanceof HTMLSelectElement && element.multiple) return JSON.stringify([...element.selectedOptions].map(it => it.value))
  if (!element.matches('input:not([type=file]), textarea, select')) return undefined
  const { type, checked, value } = /** @type {HTMLInputElement} */ (element)
  return type === 'checkbox' || type === 'radio' ? checked : value
}

/**
 * A field shows a value that differs from its last drawing, unless the user is typing in it unknown to the view.
 * Otherwise it keeps its own.
 * @param {HTMLInputElement} field
 * @param {Value} entered
 * @param {string | boolean} value
 */
function changeValue(field, entered, value) {
  const before = drawn.get(field)
  drawn.set(field, value)
  const isTyping = field === document.activeElement && entered !== before && field.matches(':read-write') && !field.oninput
  if (value === before || isTyping || valueIn(field) === value) return
  if (typeof value === 'boolean') field.checked = value
  else if (field instanceof HTMLSelectElement && field.multiple)
    for (const it of field.options) it.selected = JSON.parse(value).includes(it.value)
  else field.value = value
}

/**
 * Ignores the second click of a double click wherever it could answer a question that the first one has raised.
 * @param {(target: Element) => boolean} isAnswer
 */
export function ignoreDoubleClicks(isAnswer) {
  const listener = (/** @type {MouseEvent} */ event) => {
    if (event.detail !== 2 || !isAnswer(/** @type {Element} */ (event.target))) return
    event.preventDefault()
    event.stopImmediatePropagation()
  }
  addEventListener('click', listener, true)
}
