import { useLayoutEffect, useRef, useState } from "preact/hooks"

/**
 * Tracks which rows of a long list are in or near the viewport. body must be attached to the element
 * that contains the rows, whose CSS property --row is the height of a row in pixels.
 */
export function useVisibleRows() {
  const body = useRef<HTMLDivElement>(null)
  const [view, setView] = useState({ from: 0, to: 40, height: 44 })
  useLayoutEffect(() => { // an ordinary effect would keep listening for a frame after the list is removed
    const look = () => {
      const height = parseFloat(getComputedStyle(body.current!).getPropertyValue("--row"))
      const top = -body.current!.getBoundingClientRect().top
      const from = Math.max(0, Math.floor(top / height) - 10)
      const to = Math.ceil((top + innerHeight) / height) + 10
      setView(v => (v.from === from && v.to === to && v.height === height ? v : { from, to, height }))
    }
    look()
    addEventListener("scroll", look, { passive: true })
    addEventListener("resize", look)
    return () => { removeEventListener("scroll", look); removeEventListener("resize", look) }
  }, [])
  return { body, view }
}
