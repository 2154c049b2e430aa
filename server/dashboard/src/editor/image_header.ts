// The format and the dimensions of a raster image, from its first bytes and without decoding it. Pure.

export interface ImageHeader {
  format: "PNG" | "JPEG" | "GIF" | "WebP" | "BMP";
  width: number;
  height: number;
}

type Size = [width: number, height: number];

// A few hundred bytes can claim gigabytes of pixels.
const side_pixels_max = 16_384;
const pixels_max = 25_000_000;

export function isTooLarge({ width, height }: ImageHeader): boolean {
  return Math.max(width, height) > side_pixels_max || width * height > pixels_max;
}

function jpegSize(view: DataView): Size | null {
  let at = 2;
  while (view.getUint8(at) === 0xff) {
    const marker = view.getUint8(at + 1);
    // Of C0 to CF, these three are no frame headers.
    if (marker >> 4 === 0xc && ![0xc4, 0xc8, 0xcc].includes(marker)) return [view.getUint16(at + 7), view.getUint16(at + 5)];
    // A decoder skips no length after these, so it could find another frame header.
    if (marker < 0xc0 || (marker >= 0xd0 && marker <= 0xda)) return null;
    at += marker === 0xff ? 1 : 2 + view.getUint16(at + 2);
  }
  return null;
}

/** Browsers enlarge the picture if its first frame exceeds it. */
function gifSize(view: DataView): Size | null {
  const flags = view.getUint8(10);
  let at = 13 + (flags & 0x80 ? 6 << (flags & 7) : 0);
  while (view.getUint8(at) === 0x21) {
    at += 2;
    while (view.getUint8(at) !== 0) at += 1 + view.getUint8(at);
    at += 1;
  }
  if (view.getUint8(at) !== 0x2c) return null;
  const word = (offset: number) => view.getUint16(offset, true);
  return [Math.max(word(6), word(at + 1) + word(at + 5)), Math.max(word(8), word(at + 3) + word(at + 7))];
}

function webpSize(view: DataView): Size {
  const bits = (offset: number, shift: number, count: number) => (view.getUint32(offset, true) >>> shift) % 2 ** count;
  const variant = String.fromCharCode(view.getUint8(15));
  if (variant === "X") return [bits(24, 0, 24) + 1, bits(26, 8, 24) + 1];
  return variant === "L" ? [bits(21, 0, 14) + 1, bits(21, 14, 14) + 1] : [bits(26, 0, 14), bits(26, 16, 14)];
}

/** Compression 4 and 5 embed another image, which has its own dimensions. Negative heights run from the top. */
function bmpSize(view: DataView): Size | null {
  return view.getUint32(30, true) > 3 ? null : [view.getUint32(18, true), Math.abs(view.getInt32(22, true))];
}

const formats: [ImageHeader["format"], RegExp, (view: DataView) => Size | null][] = [
  ["PNG", /^\x89PNG\r\n.\n[^]{4}IHDR/, (view) => [view.getUint32(16), view.getUint32(20)]],
  ["JPEG", /^\xff\xd8\xff/, jpegSize],
  ["GIF", /^GIF8[79]a/, gifSize],
  ["WebP", /^RIFF[^]{4}WEBPVP8[ LX]/, webpSize],
  ["BMP", /^BM[^]{12}[\x28\x34\x38\x6c\x7c]\0\0\0/, bmpSize],
];

/** Null: it is none of these formats, or its header is incomplete. */
export function imageHeader(bytes: Uint8Array): ImageHeader | null {
  const beginning = String.fromCharCode(...bytes.subarray(0, 18));
  const known = formats.find(([, signature]) => signature.test(beginning));
  if (!known) return null;
  try {
    const size = known[2](new DataView(bytes.buffer, bytes.byteOffset, bytes.length));
    return size && { format: known[0], width: size[0], height: size[1] };
  } catch (error) {
    if (error instanceof RangeError) return null;
    throw error;
  }
}
