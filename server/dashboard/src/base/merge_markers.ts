// The lines around the two versions of a place that a merge couldn't decide. Pure.
export const conflict_markers = ["<<<<<<< your version", "=======", ">>>>>>> current version"] as const;

/** The offset of the first marker that is left; -1: there is none. A line of equals signs can also underline a heading. */
export function findConflictMarker(text: string): number {
  return text.search(new RegExp(`^(${conflict_markers[0]}|${conflict_markers[2]})$`, "m"));
}
