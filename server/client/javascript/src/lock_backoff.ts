// Decides when a waiter writes to a lock that has become free, by the rules of the command line's lock_backoff.h.

// This is enough to learn of another waiter's write.
const step_ms = 20;
const delay_ms_max = 1000;

/**
 * A waiter's delay shrinks with each holder that it sees, so the oldest writes first. Each refused write costs a log entry,
 * so waiters that find themselves in a crowd draw positions in it. All times are those of performance.now().
 */
export class Backoff {
  private holder_index = 0;
  private holders_seen = 0;
  private is_crowded = false;
  private position = 0;
  private position_ms = step_ms;
  /** The lowest rate between two updates, which is that of unrelated writes. */
  private entries_per_ms: number | undefined;
  private free_since_ms: number | undefined;
  private lost_race_ms: number | undefined;
  private last_update = { cursor: 0, ms: Infinity };

  onRefusal(holder_index: number, sent_ms: number): void {
    this.lost_race_ms = this.free_since_ms === undefined ? undefined : sent_ms;
    this.onHolder(holder_index, sent_ms);
  }

  /** `holder_index` is 0 if the lock is free. Returns the time for the next write, or Infinity while the lock is held. */
  onUpdate(holder_index: number, cursor: number, now_ms: number): number {
    const last = this.last_update;
    this.last_update = { cursor, ms: now_ms };
    if (this.lost_race_ms !== undefined) {
      this.drawPosition(this.entriesWhileHeld(holder_index, cursor), now_ms - this.lost_race_ms);
      this.lost_race_ms = undefined;
    } else if (now_ms - last.ms >= step_ms) {
      this.entries_per_ms = Math.min(this.entries_per_ms ?? Infinity, Math.max(cursor - last.cursor - 1, 0) / (now_ms - last.ms));
    }
    if (holder_index !== 0) {
      this.onHolder(holder_index, now_ms);
      return Infinity;
    }
    const youth = Math.max(1 - this.holders_seen / 8, 0);
    return (this.free_since_ms ??= now_ms) + Math.min(step_ms * youth * youth + this.position * this.position_ms, delay_ms_max);
  }

  /** A late update also covers the winner's release and the next race, which would make a few waiters seem a crowd. */
  private entriesWhileHeld(holder_index: number, cursor: number): number {
    return holder_index === this.holder_index ? cursor - this.holder_index : (holder_index || cursor + 1) - this.holder_index - 2;
  }

  /** The entries during the winner's turn are those of the losers, and unrelated ones. */
  private drawPosition(entries: number, elapsed_ms: number): void {
    const crowd = entries - (this.entries_per_ms ?? 0) * elapsed_ms;
    this.is_crowded ||= crowd >= Math.min(4 + 2 * this.holders_seen, 8);
    this.position = this.is_crowded ? Math.random() * 3 * Math.max(crowd - 1.5, 0) : 0;
    this.position_ms = Math.min(Math.max(elapsed_ms, step_ms), 3 * step_ms);
  }

  private onHolder(index: number, now_ms: number): void {
    if (this.holder_index !== 0 && index !== this.holder_index) {
      this.holders_seen += 1;
      this.position = Math.max(this.position - Math.max((now_ms - (this.free_since_ms ?? now_ms)) / this.position_ms, 1), 0);
    }
    this.holder_index = index;
    this.free_since_ms = undefined;
  }
}

/** A program that takes a lock again at once would beat every waiter, so it pauses first if there may be any. */
export class Releases {
  private readonly last = new Map<string, { quiet_index: number; pause_end_ms: number }>();

  record(name: string, index: number, has_waited: boolean): void {
    const { quiet_index = index, pause_end_ms = -Infinity } = this.last.get(name) ?? {};
    const now_ms = performance.now();
    // A turn takes two entries. Any others may be refusals, but in a busy store they mean nothing, so they count rarely.
    const pauses = has_waited || (index !== quiet_index && now_ms - pause_end_ms > 25 * step_ms);
    if (this.last.size >= 100) this.last.clear();
    this.last.set(name, pauses ? { quiet_index: index + 2, pause_end_ms: now_ms + 1.5 * step_ms } : { quiet_index: quiet_index + 2, pause_end_ms });
  }

  pauseMs(name: string): number {
    return Math.max((this.last.get(name)?.pause_end_ms ?? 0) - performance.now(), 0);
  }
}
