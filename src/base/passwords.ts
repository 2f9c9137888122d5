/** The bounds keep the search linear in a long text. */
const URL_PASSWORD = /(:\/\/[^\s"/:]{0,256}:)[^\s"]{0,2048}(?=@)/g;
const QUERY_PASSWORD = /([?&]\w{0,32}password=)[^\s"&]*/gi;

/** Replaces the password of each URL in a text. One that is not percent-encoded may contain `@` and `/`. */
export function hidePasswords(text: string): string {
  if (!text.includes('://')) return text;
  return text.replace(URL_PASSWORD, '$1***').replace(QUERY_PASSWORD, '$1***');
}
