// Saves what a link can't get: the answer to a request with headers, or a file that the page puts together.
//
// Browsers with a file picker write it to the disk as it comes. Others have to hold all of it first.
import { errorOf } from "cairn-client/error";
import { sizeText } from "./bytes";

const held_bytes_max = 512 << 20;
const silence_max_ms = 60_000;

interface PickerWindow {
  showSaveFilePicker?(options: { suggestedName: string }): Promise<FileSystemFileHandle>;
}

/** Where the file goes. */
interface Target {
  write(part: Uint8Array<ArrayBuffer>): Promise<void>;
  finish(): Promise<void>;
  cancel(): Promise<void>;
}

/** To be called in answer to a click. Throws when the person chooses no file. */
async function openTarget(name: string): Promise<Target> {
  const picker = window as PickerWindow;
  if (!picker.showSaveFilePicker) return memoryTarget(name);
  const file = await picker.showSaveFilePicker({ suggestedName: name }).catch((error: unknown) => {
    throw (error as Error).name === "AbortError" ? new Error("No file was chosen.") : error;
  });
  const writer = await file.createWritable();
  // What was in the file before stays until it is closed.
  return { write: (part) => writer.write(part), finish: () => writer.close(), cancel: () => writer.abort() };
}

function memoryTarget(name: string): Target {
  let parts: Uint8Array<ArrayBuffer>[] = [];
  let size = 0;
  return {
    async write(part) {
      size += part.length;
      if (size > held_bytes_max) {
        throw new Error(`This browser can't save more than ${sizeText(held_bytes_max)}. Use the command above instead.`);
      }
      parts.push(part);
    },
    async finish() {
      const url = URL.createObjectURL(new Blob(parts));
      clickLink(url, name);
      // The browser has opened it by then.
      setTimeout(() => URL.revokeObjectURL(url), silence_max_ms);
    },
    async cancel() {
      parts = [];
    },
  };
}

export function clickLink(url: string, name = ""): void {
  const link = document.createElement("a");
  link.href = url;
  link.download = name;
  link.target = "_blank";
  link.rel = "noopener";
  document.body.append(link);
  link.click();
  link.remove();
}

/** Saves the parts as `name`, in answer to a click. Returns their size. If they throw, no file is saved. */
export async function saveParts(name: string, parts: AsyncIterable<Uint8Array<ArrayBuffer>>): Promise<number> {
  const target = await openTarget(name);
  try {
    let size = 0;
    for await (const part of parts) {
      await target.write(part);
      size += part.length;
    }
    await target.finish();
    return size;
  } catch (error) {
    await target.cancel().catch(() => {});
    throw error;
  }
}

/** Saves what `ask` gets as `name`, in answer to a click. `progress` is told the bytes so far; `abort` ends it. */
export async function download(
  name: string,
  ask: (signal: AbortSignal) => Promise<Response>,
  progress: (bytes: number) => void,
  abort: AbortController,
): Promise<number> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const expect = () => {
    clearTimeout(timer);
    timer = setTimeout(() => abort.abort(new Error("The node has stopped sending. Try again.")), silence_max_ms);
  };
  async function* parts() {
    expect();
    const response = await ask(abort.signal);
    if (!response.ok) throw await errorOf(response);
    const reader = (response.body as ReadableStream<Uint8Array<ArrayBuffer>>).getReader();
    let size = 0;
    for (let part = await reader.read(); !part.done; part = await reader.read()) {
      expect();
      yield part.value;
      size += part.value.length;
      progress(size);
    }
  }
  try {
    return await saveParts(name, parts());
  } catch (error) {
    // The rest isn't read.
    abort.abort();
    throw error;
  } finally {
    clearTimeout(timer);
  }
}
