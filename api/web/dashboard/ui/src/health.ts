// Shows the state that the node has given an instance: State in api/inventory.

const failing = new Set(["sdown", "silent", "disconnected", "error", "auth-rejected", "tls-rejected"])

/** Reports whether an instance with this state does not serve its clients. */
export const isFailing = (state: string) => failing.has(state)

/** Returns the style and the text of an instance's badge. A failure during maintenance is expected, so it is not red. */
export function badgeOf(state: string, maintenance: boolean): [kind: string, text: string] {
  if (maintenance) return ["busy", state === "ok" ? "maintenance" : state + ", maint."]
  if (isFailing(state)) return ["bad", state]
  return [state === "ok" ? "good" : state === "unknown" ? "plain" : "busy", state]
}
