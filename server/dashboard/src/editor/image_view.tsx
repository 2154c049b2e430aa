// A raster image as pixels on a canvas. The bytes never get an address, so nothing can load them as a document.
import { useEffect, useRef, useState } from "preact/hooks";
import { toBytes, type Bytes } from "cairn-client/values";
import { imageHeader, isTooLarge, type ImageHeader } from "./image_header";

export interface Picture extends ImageHeader {
  bytes: Uint8Array;
}

const canvas_side_pixels_max = 1600;

/** Null: the value is no image. */
export function pictureOf(value: Bytes | null): Picture | null {
  // Of the formats, only these can be valid UTF-8.
  if (value === null || (typeof value === "string" && !/^(GIF8|RIFF|BM)/.test(value))) return null;
  const bytes = toBytes(value);
  const header = imageHeader(bytes);
  return header && { ...header, bytes };
}

function draw(canvas: HTMLCanvasElement, bitmap: ImageBitmap): void {
  const scale = Math.min(1, canvas_side_pixels_max / Math.max(bitmap.width, bitmap.height));
  canvas.width = Math.ceil(bitmap.width * scale);
  canvas.height = Math.ceil(bitmap.height * scale);
  canvas.getContext("2d")?.drawImage(bitmap, 0, 0, canvas.width, canvas.height);
}

/** `label` says which of several it is. */
export function ImageView({ picture, label }: { picture: Picture; label?: string }) {
  const canvas = useRef<HTMLCanvasElement>(null);
  const [damaged, setDamaged] = useState<Picture | null>(null);
  const is_refused = isTooLarge(picture);
  useEffect(() => {
    if (is_refused) return undefined;
    let is_current = true;
    createImageBitmap(new Blob([picture.bytes as Uint8Array<ArrayBuffer>])).then(
      (bitmap) => {
        if (is_current && canvas.current) draw(canvas.current, bitmap);
        bitmap.close();
      },
      () => is_current && setDamaged(picture),
    );
    return () => (is_current = false);
  }, [picture]);
  const about = `${label ? `${label}: ` : ""}${picture.format} image, ${picture.width} × ${picture.height} pixels`;
  const problem = is_refused ? "It has too many pixels for a preview." : damaged === picture ? "It is damaged." : "";
  return (
    <figure class="picture">
      {!problem && <canvas ref={canvas} width={0} height={0} role="img" aria-label="Preview" />}
      <figcaption class="note">{problem ? `${about}. ${problem}` : about}</figcaption>
    </figure>
  );
}
