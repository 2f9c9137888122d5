import { type Address, addressOfUrl, formatAddress } from '../base/address.js';
import { BaristaError } from '../base/errors.js';

/** The value of the option that takes the proxy from HTTPS_PROXY and NO_PROXY. */
const FROM_ENVIRONMENT = 'env';

/** The scheme, the credentials and the host. A password may contain any character, also without escapes. */
const PROXY_URL = /^(?:([a-z\d+]+):\/\/)?(?:(.*)@)?([^@/?#\s]+)\/?$/is;

/** An HTTP proxy that opens tunnels. Its password is private, so that nothing prints it. */
export class HttpProxy {
  readonly address: Address;
  /** True if the connection to the proxy itself uses TLS. */
  readonly isSecure: boolean;
  readonly #authorization: string | null;
  readonly #heedsNoProxy: boolean;

  /** `where` names the setting in errors, which never quote it. */
  private constructor(text: string, where: string, heedsNoProxy: boolean) {
    const [, scheme = 'http', login, host = ''] = PROXY_URL.exec(text.trim()) ?? [];
    const url = `${scheme}://${host}`;
    if (!/^https?$/i.test(scheme) || !URL.canParse(url) || new URL(url).port === '0') {
      throw new BaristaError('ERR_OPTION', `${where} is not the URL of an HTTP proxy`, {
        advice: `Use http://HOST:PORT or http://USER:PASSWORD@HOST:PORT. The proxy "${FROM_ENVIRONMENT}" stands for HTTPS_PROXY.`,
      });
    }
    this.address = addressOfUrl(new URL(url));
    this.isSecure = scheme.toLowerCase() === 'https';
    this.#authorization = login === undefined ? null : basicAuthorization(login);
    this.#heedsNoProxy = heedsNoProxy;
  }

  /** Returns the proxy that the option `proxy` names; undefined if there is none. Throws ERR_OPTION if it is invalid. */
  static of(option: unknown): HttpProxy | undefined {
    if (option === undefined) return undefined;
    if (option !== FROM_ENVIRONMENT) return new HttpProxy(typeof option === 'string' ? option : '', 'the proxy', false);
    const named = process.env['https_proxy'] || process.env['HTTPS_PROXY'];
    return named ? new HttpProxy(named, 'HTTPS_PROXY', true) : undefined;
  }

  get name(): string {
    return formatAddress(this.address);
  }

  /** The headers of a request to the proxy. */
  headers(): Readonly<Record<string, string>> {
    return this.#authorization === null ? {} : { 'proxy-authorization': this.#authorization };
  }

  /** True if NO_PROXY applies, and lists the address. */
  async isExempt(address: Address): Promise<boolean> {
    if (!this.#heedsNoProxy) return false;
    const { getProxyForUrl } = await import('proxy-from-env');
    return getProxyForUrl(`https://${formatAddress(address)}`) === '';
  }
}

/** Returns the URL of a proxy or a hub for display. */
export function withoutPassword(option: string): string {
  return option.replace(/^([a-z\d+]+:\/\/)?.*@/is, '$1***@');
}

function basicAuthorization(login: string): string {
  const bytes = Buffer.from(login.includes(':') ? login : `${login}:`).toString('latin1');
  const decoded = bytes.replace(/%([\da-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
  return `Basic ${Buffer.from(decoded, 'latin1').toString('base64')}`;
}
