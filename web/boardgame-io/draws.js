// Counts the calls of `Math.random`. The build loads this file first, because a library may keep the function that it finds.

const random = Math.random
let draws = 0

Math.random = () => {
  draws += 1
  return random()
}

/** Returns the number of calls so far. */
export const countMathDraws = () => draws
