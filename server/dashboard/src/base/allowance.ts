// Limits how much is loaded: a token bucket.

export class Allowance {
  private amount: number;
  private at_ms = performance.now();

  /**
   * It starts with `max`, and grows back to it by `per_second`. A debt lasts at most `debt_s_max`, so that one large value
   * doesn't stop a list for hours.
   */
  constructor(
    private readonly per_second: number,
    private readonly max: number,
    private readonly debt_s_max = 60,
  ) {
    this.amount = max;
  }

  /** Negative after more was spent than there was. */
  get left(): number {
    const now_ms = performance.now();
    this.amount = Math.min(this.max, this.amount + ((now_ms - this.at_ms) * this.per_second) / 1000);
    this.at_ms = now_ms;
    return this.amount;
  }

  spend(amount: number): void {
    this.amount = Math.max(-this.debt_s_max * this.per_second, this.left - amount);
  }

  /** Until there is no debt. */
  get wait_ms(): number {
    return Math.max(0, (-this.left * 1000) / this.per_second);
  }
}
