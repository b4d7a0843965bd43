// The current view is stored in the URL fragment, so that it can be shared: #/masters/NAME,
// #/instances?search=…&show=…, or #/?search=…&show=…&sort=…
export interface Route { master: string; instances: boolean; search: string; show: string; sort: string }

export function route(): Route {
  const [path = "", query = ""] = location.hash.slice(1).split("?")
  const q = new URLSearchParams(query)
  let master = ""
  try { master = decodeURIComponent(/^\/masters\/(.+)$/.exec(path)?.[1] ?? "") } catch { /* a broken address shows the front page */ }
  return { master, instances: path === "/instances", search: q.get("search") ?? "", show: q.get("show") ?? "", sort: q.get("sort") ?? "" }
}

export const masterLink = (name: string) => "#/masters/" + encodeURIComponent(name)

const lastSeen = { masters: "#/", instances: "#/instances" }

/** Records the current URL if it is that of a list. */
export function rememberList(r: Route) {
  if (!r.master) lastSeen[r.instances ? "instances" : "masters"] = location.hash || "#/"
}

/** Returns the link to a list, with the search, filter and order that the list last had. */
export const listLink = (of: keyof typeof lastSeen) => lastSeen[of]

/** Changes the list's filter or order without adding an entry to the browser's history. */
export function list(change: Partial<Route>) {
  const { master: _, instances, ...now } = { ...route(), ...change }
  const q = new URLSearchParams(Object.entries(now).filter(([, v]) => v))
  history.replaceState(null, "", (instances ? "#/instances" : "#/") + (q.size ? "?" + q : ""))
  dispatchEvent(new HashChangeEvent("hashchange"))
}
