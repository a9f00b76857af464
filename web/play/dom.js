/** @typedef {Record<`aria-${string}`, string>} Aria */

/** The element with this id. @param {string} id */
export const at = id => /** @type {HTMLElement} */ (document.getElementById(id))

/** Shows the elements with these ids whose values are truthy, and hides the others. @param {Record<string, unknown>} isShown */
export function reveal(isShown) {
  for (const [id, shown] of Object.entries(isShown)) at(id).hidden = !shown
}

/**
 * An element with these properties, and ARIA attributes. Texts stay texts, whatever is in them.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Partial<HTMLElementTagNameMap[Tag]> & Aria} properties
 * @param {Array<Node | string>} parts
 */
export function make(tag, properties, ...parts) {
  const element = document.createElement(tag)
  for (const [name, value] of Object.entries(properties)) {
    if (/^(aria-|role$)/.test(name)) element.setAttribute(name, String(value))
    else Object.assign(element, { [name]: value })
  }
  element.append(...parts)
  return element
}

/** Copies a field's text, and resolves to whether it did. Without HTTPS there is no clipboard, and the text stays selected. @param {HTMLInputElement} field */
export async function copy(field) {
  field.select()
  return (
    (await navigator.clipboard?.writeText(field.value).then(
      () => true,
      () => false,
    )) ?? false
  )
}

/**
 * Moves an element, unless its user wants calm.
 * @param {HTMLElement | null | undefined} element
 * @param {Keyframe[]} frames
 * @param {number} duration
 */
export function move(element, frames, duration) {
  if (matchMedia('(prefers-reduced-motion: reduce)').matches) return
  element?.animate(frames, { duration, easing: 'ease-out' })
}
