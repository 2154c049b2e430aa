// A line that says what has just been done, and goes.
import { Store, useStore } from "../base/store";

const shown_ms = 4000;
const told = new Store("");
let timer: ReturnType<typeof setTimeout> | undefined;

export function tell(text: string): void {
  clearTimeout(timer);
  told.set(text);
  timer = setTimeout(() => told.set(""), shown_ms);
}

export function Toast() {
  const text = useStore(told);
  return (
    <div class="toast" role="status">
      {text && <p>{text}</p>}
    </div>
  );
}
