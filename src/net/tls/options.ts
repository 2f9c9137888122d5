/** Each is the path of a file, or PEM itself. */
export interface TlsOptions {
  /** The certificate, with those between it and the authority, in any order. Absent: none is shown. */
  readonly cert?: string;
  /** Its private key. Absent: the key is in the file of the certificate, or beside it as NAME.key. */
  readonly key?: string;
  /** The certificates of the authorities that are trusted. Absent: those in ca.crt, beside the certificate. */
  readonly ca?: string;
}

/** The certificates of a client. */
export interface ClientTlsOptions extends TlsOptions {
  /** The token of a user, as `barista user add` prints it, in place of a certificate. */
  readonly token?: string;
}

export const TLS_OPTIONS: Readonly<Record<keyof TlsOptions, true>> = { cert: true, key: true, ca: true };
