/** The element with this id. @param {string} id */
export const at = id => /** @type {HTMLElement} */ (document.getElementById(id))

/** Shows the elements with these ids whose values are truthy, and hides the others. @param {Record<string, unknown>} isShown */
export function reveal(isShown) {
  for (const [id, shown] of Object.entries(isShown)) at(id).hidden = !shown
}

/** The text that was copied last. */
export let copied = ''

/** Copies a field's text. Without HTTPS there is no clipboard, and the text stays selected. @param {HTMLInputElement} field */
export async function copy(field) {
  field.select()
  await navigator.clipboard?.writeText(field.value).then(
    () => (copied = field.value),
    () => {},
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
