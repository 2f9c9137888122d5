/** Certificates for TLS. Each option is a file path or a PEM string. */
export interface TlsOptions {
  /** The certificate and any intermediate CAs, in any order. Default: no certificate is presented. */
  readonly cert?: string;
  /** The private key. Default: the key in the certificate's file, or in NAME.key next to it. */
  readonly key?: string;
  /** The trusted CA certificates. Default: ca.crt next to the certificate. */
  readonly ca?: string;
}

/** The TLS credentials of a client. */
export interface ClientTlsOptions extends TlsOptions {
  /** A user's token, as printed by `barista user add`, to authenticate without a certificate. */
  readonly token?: string;
}

export const TLS_OPTIONS: Readonly<Record<keyof TlsOptions, true>> = { cert: true, key: true, ca: true };
