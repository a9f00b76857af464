// biome-ignore-all lint/suspicious/noExplicitAny: boardgame.io's own types leave these open.

import type { ComponentType } from 'react'

/** Returns the default export of a look that shows this board, with the props that boardgame.io gives it. */
export function toLook(Board: ComponentType<any>): (picture: object) => HTMLElement | undefined
