import { BlockList, isIP } from 'node:net';
import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os';

/** The ranges that the internet does not route. */
const PRIVATE = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', '169.254.0.0/16', 'fc00::/7', 'fe80::/10'];

export function isLoopback(address: string | undefined): boolean {
  return address !== undefined && /^(?:::1|(?:::ffff:)?127\.[\d.]+)$/u.test(address);
}

/** True for an IP address of this machine, or in the subnet of one of its interfaces. */
export function isOnLink(address: string): boolean {
  const subnets = (interfaces() ?? []).flatMap(({ cidr }) => cidr ?? []);
  return isLoopback(address) || isWithin(address, subnets);
}

export function isPrivate(address: string): boolean {
  return isWithin(address, PRIVATE);
}

/** True if no interface has this local address any more, as after a change of the network. */
export function isAddressGone(address: string | undefined): boolean {
  if (address === undefined || isLoopback(address)) return false;
  return interfaces()?.every((one) => one.address !== withoutZone(address)) ?? false;
}

/** True if an IP address is in one of the subnets, which are in CIDR notation. */
export function isWithin(address: string, subnets: readonly string[]): boolean {
  const list = new BlockList();
  for (const subnet of subnets) {
    const [network = '', prefix] = subnet.split('/');
    list.addSubnet(network, Number(prefix), familyOf(network));
  }
  return list.check(withoutZone(address), familyOf(address));
}

function familyOf(address: string): 'ipv4' | 'ipv6' {
  return isIP(address) === 4 ? 'ipv4' : 'ipv6';
}

function withoutZone(address: string): string {
  return address.replace(/%.*/, '');
}

/** Null if a sandbox forbids listing them. */
function interfaces(): readonly NetworkInterfaceInfo[] | null {
  try {
    return Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
  } catch {
    return null;
  }
}
