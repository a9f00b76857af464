// Stands in for `next/image`, which loads each picture through the server of a Next.js site.

import { createElement, forwardRef } from 'react'

/** The props that only tell that server, or Next.js, how to load a picture. */
const IGNORED = 'loader quality priority preload placeholder blurDataURL unoptimized sizes overrideSrc lazyBoundary lazyRoot'.split(' ')
const FILLED = { position: 'absolute', inset: 0, width: '100%', height: '100%' }
/** The values of `layout`, which `next/legacy/image` has. @type {Record<string, object>} */
const LAYOUTS = { fill: FILLED, responsive: { width: '100%', height: 'auto' }, intrinsic: { maxWidth: '100%', height: 'auto' } }

/** @param {any} given */
export function getImageProps({ src, fill, layout, objectFit, objectPosition, style, onLoad, onLoadingComplete, ...others }) {
  const props = {
    ...Object.fromEntries(Object.entries(others).filter(([name]) => !IGNORED.includes(name))),
    src: src?.default ?? src?.src ?? src,
    style: { ...(fill ? FILLED : LAYOUTS[layout]), objectFit, objectPosition, ...style },
    onLoad(/** @type {any} */ event) {
      onLoad?.(event)
      onLoadingComplete?.(event.currentTarget)
    },
  }
  return { props }
}

export default forwardRef((props, ref) => createElement('img', { ...getImageProps(props).props, ref }))
