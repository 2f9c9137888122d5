/** The browser has read a download after this many milliseconds. */
const DOWNLOAD_MS = 60_000;

/** Saves a file. Its type is opaque, so that no browser renders a stored value as a page of this origin. */
export function download(name: string, content: string | Uint8Array<ArrayBuffer>): void {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob([content], { type: 'application/octet-stream' }));
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), DOWNLOAD_MS);
}
