// Keeps the keyboard focus across navigation. The browser does that only for pages that it loads itself.
import { useLayoutEffect } from "preact/hooks"
import type { Route } from "./route"

/** For each list, the key of the row that had the focus when the user left the list. */
const leftAt = new Map<string, string | undefined>()

/** The key of the row that gets the focus as soon as it is rendered. */
let wanted: string | undefined

export const pageOf = (r: Route) => (r.master ? "masters/" + r.master : r.instances ? "instances" : "")

/** Calls draw to replace one page with another, and then puts the focus into the new page. */
export function changePage(from: Route, to: Route, draw: () => void) {
  const focused = document.activeElement
  if (!from.master) leftAt.set(pageOf(from), focused?.closest<HTMLElement>("[data-row]")?.dataset["row"])
  wanted = leftAt.get(pageOf(to))
  scrollTo(0, 0)
  // The header stays, so a link in it keeps the focus.
  if (!focused?.closest("header")) document.querySelector("main")?.focus({ preventScroll: true })
  draw()
}

/**
 * Returns the focus to the row of a long list from which the user left it. The row may have moved since, and is
 * rendered only after a scroll. Each row needs its key in data-row. indexOf returns null while the list is loading.
 */
export function useReturnToRow(body: { current: HTMLElement | null }, rowHeight: number, indexOf: (key: string) => number | null) {
  useLayoutEffect(() => {
    const index = wanted === undefined ? null : indexOf(wanted)
    if (index === null) return
    const rows = body.current!
    const link = rows.querySelector<HTMLElement>(`[data-row="${CSS.escape(wanted!)}"] a`)
    if (link || index < 0) wanted = undefined
    else scrollBy(0, rows.getBoundingClientRect().top + index * rowHeight - innerHeight / 2)
    link?.focus()
  })
}
