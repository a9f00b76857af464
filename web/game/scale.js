// Finds the scale at which a look fits its frame. A smaller scale gives the look a larger window, to which it may adapt, so
// this takes several steps.

/** @typedef {{content: number, frame: number}} Extent In the look's own pixels. */
/**
 * @typedef {object} Fit
 * @property {number} [scale] Absent while the look has fitted without help. At 1, it has all free space.
 * @property {number[]} scrolling The axes, 0 for the width and 1 for the height, along which no scale helps.
 * @property {{scale: number, axis: number, content: number, excess: number, tries: number}} [before] The last step, until its result is
 *   measured. `tries` steps have not helped since `scale`.
 */

/** The smallest scales for the width and for the height. Scrolling down is the lesser evil. */
const SCALES_MIN = [0.25, 0.45]
const TOLERANCE_PX = 2
/** A board that widens with the window also gets higher, but only until it has its greatest width. */
const TRIES_MAX = 3

/** @type {Fit} */
export const UNSCALED = { scrolling: [] }

/** Returns the next step, or the same value if there is none. @param {Fit} fit @param {Extent[]} extents The width and the height. @returns {Fit} */
export function nextFit(fit, extents) {
  const { scale, scrolling, before } = fit
  const excess = extents.map(({ content, frame }) => content - frame)
  // Content that is sized by the window, with a margin, grows and overflows at every scale. Other content may overflow as
  // much as before if the window has shrunk meanwhile.
  if (before && extents[before.axis].content > before.content && excess[before.axis] >= before.excess - 1) {
    const { axis, tries } = before
    const { content, frame } = extents[axis]
    const next = ((scale ?? 1) * frame) / content
    return axis === 1 && excess[axis] > before.excess + 1 && tries < TRIES_MAX && next >= SCALES_MIN[axis]
      ? { scale: next, scrolling, before: { ...before, content, excess: excess[axis], tries: tries + 1 } }
      : { scale: before.scale, scrolling: [...scrolling, axis] }
  }
  const axis = excess.findIndex((pixels, axis) => pixels > TOLERANCE_PX && !scrolling.includes(axis))
  if (axis === -1) return before ? { scale, scrolling } : fit
  if (scale === undefined) return { scale: 1, scrolling }
  const next = (scale * extents[axis].frame) / extents[axis].content
  if (next < SCALES_MIN[axis]) return nextFit({ scale, scrolling: [...scrolling, axis] }, extents)
  return { scale: next, scrolling, before: { scale, axis, content: extents[axis].content, excess: excess[axis], tries: 0 } }
}
