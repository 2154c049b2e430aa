// A dialog of the browser's own (it keeps the focus and closes on Escape), and the question before anything is done.
//
// It begins in the element with `autofocus`, else in its first field or its first button below. Where it was opened from
// gets the focus back.
import type { ComponentChildren } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { problemText } from "../connection/api";
import { mayBeApplied, useLacksLeader, waiting_text, withLeader } from "../connection/leader";
import type { Done } from "./last_change";
import { Sign } from "./sign";
import { Target, type Scope } from "./target";
import { tell } from "./toast";

interface DialogProps {
  title: string;
  wide?: boolean;
  /** What the dialog names below its title. Default: the cluster and the store. */
  scope?: Scope;
  onClose(): void;
  /** Its content can be measured now. */
  onShown?(): void;
  children: ComponentChildren;
}

function focusOn(target: Element | null): void {
  if (target instanceof HTMLElement) target.focus();
}

export function Dialog({ title, wide, scope = "store", onClose, onShown, children }: DialogProps) {
  const element = useRef<HTMLDialogElement>(null);
  const heading = useId();
  // Opens before the next key press, which is meant for the dialog.
  useLayoutEffect(() => {
    const dialog = element.current;
    if (!dialog) return undefined;
    const opener = document.activeElement;
    dialog.showModal();
    onShown?.();
    const first = dialog.querySelector("[autofocus]") ?? dialog.querySelector("input, textarea, .dialog-foot button");
    // A long text is read from its beginning.
    if (first instanceof HTMLTextAreaElement) first.setSelectionRange(0, 0);
    focusOn(first);
    return () => {
      dialog.close();
      // An outer dialog that goes at the same time is closed before this one.
      const usable = opener?.isConnected && opener !== document.body && opener.closest("dialog")?.open !== false;
      focusOn(usable ? opener : document.querySelector(".virtual") ?? document.querySelector("#main"));
    };
  }, []);
  return (
    <dialog
      ref={element}
      class={wide ? "wide" : ""}
      aria-labelledby={heading}
      onCancel={(event) => {
        event.preventDefault();
        onClose();
      }}
      onClose={(event) => {
        // A second Escape closes it whatever `cancel` says; whether it goes is the owner's decision.
        const dialog = event.currentTarget;
        if (!dialog.isConnected || dialog.open) return;
        dialog.showModal();
        onClose();
      }}
    >
      <div class="dialog-head">
        <h2 id={heading}>{title}</h2>
        <button type="button" class="quiet icon" aria-label="Close" onClick={onClose}>
          <Sign name="close" />
        </button>
      </div>
      <Target scope={scope} />
      {children}
    </dialog>
  );
}

interface ConfirmProps {
  title: string;
  /** What will happen. */
  children: ComponentChildren;
  action: string;
  dangerous?: boolean;
  /** It can't be done now. */
  disabled?: boolean;
  /** It can be done while the cluster has no leader. Other actions fail at once then, and say why. */
  leaderless?: boolean;
  scope?: Scope;
  /** The dialog has more to show after it has succeeded. Others close. */
  stays?: boolean;
  /** Does it; what it returns is told, what it throws is shown. */
  run(): Promise<string | Done>;
  onClose(): void;
}

export function Confirm({ title, children, action, dangerous, disabled, leaderless, scope, stays, run, onClose }: ConfirmProps) {
  const [busy, setBusy] = useState(false);
  const [result, setResult] = useState<{ text: string; bad: boolean } | null>(null);
  const is_uncertain = useRef(false);
  const is_waiting = useLacksLeader() && busy && !leaderless;
  const go = async () => {
    setBusy(true);
    setResult(null);
    try {
      const outcome = await (leaderless ? run() : withLeader(run, is_uncertain.current));
      const { text, indexes, ...details }: Done = typeof outcome === "string" ? { text: outcome, indexes: [] } : outcome;
      if (text && !stays) tell(text, indexes, details);
      setResult({ text: stays ? text : "", bad: false });
    } catch (error) {
      is_uncertain.current ||= mayBeApplied(error) || (error instanceof Error && mayBeApplied(error.cause));
      setResult({ text: problemText(error), bad: true });
    }
    setBusy(false);
  };
  const done = result !== null && !result.bad;
  const form = useRef<HTMLFormElement>(null);
  useLayoutEffect(() => {
    if (done && !stays) onClose();
    // The control that had the focus was disabled meanwhile, or is gone.
    else if (result && !form.current?.contains(document.activeElement)) focusOn(form.current?.querySelector("input, button:enabled") ?? null);
  }, [result]);
  const submit = (event: Event) => {
    event.preventDefault();
    if (!busy && !disabled && !done) void go();
  };
  return (
    <Dialog title={title} scope={scope} onClose={onClose}>
      <form ref={form} onSubmit={submit}>
        <div class="dialog-body">{children}</div>
        <p role="status" class={result?.bad || is_waiting ? "bad" : "good"}>
          {is_waiting ? waiting_text : result?.text}
        </p>
        <footer class="dialog-foot">
          {!done && (
            <button type="submit" class={dangerous ? "danger" : "primary"} disabled={busy || disabled}>
              {busy ? "Working…" : action}
            </button>
          )}
          <button type="button" autofocus={dangerous || disabled} onClick={onClose}>
            {done ? "Close" : "Cancel"}
          </button>
        </footer>
      </form>
    </Dialog>
  );
}

interface QuestionProps {
  title: string;
  children: string;
  action: string;
  onAct(): void;
  onKeep(): void;
}

/** Asks before something is lost. */
export function Question({ title, children, action, onAct, onKeep }: QuestionProps) {
  return (
    <Dialog title={title} onClose={onKeep}>
      <p>{children}</p>
      <footer class="dialog-foot">
        <button type="button" class="danger" onClick={onAct}>
          {action}
        </button>
        <button type="button" class="primary" autofocus onClick={onKeep}>
          Keep editing
        </button>
      </footer>
    </Dialog>
  );
}
