"""A mail relay for tests: takes every mail and says what was in it.

Prints `PORT n` once it listens, then a JSON line for each mail: envelope, headers and parts, decoded by
Python's own mail parser. Ends when its standard input is closed. nobody@ anywhere is never taken. Arguments:

* `refuse`: no recipient is taken.
* `later`: each recipient is taken when he comes for the second time.
* `strict`: whoever greets with an address, or with a name without a domain, is sent away.
* `login`: mail is taken only from `ann` with the password `tell nobody`, who is asked by LOGIN in unusual words.
* `tls=FOLDER`: STARTTLS comes first, with `cert.pem` and `key.pem` there.
"""

import asyncio
import email
import email.policy
import json
import re
import ssl
import sys

from aiosmtpd.smtp import SMTP, AuthResult


class Relay(SMTP):
    AuthLoginUsernameChallenge = "Username"
    AuthLoginPasswordChallenge = "Passwort?"


def knows_ann(server, session, envelope, mechanism, said):
    return AuthResult(success=(said.login, said.password) == (b"ann", b"tell nobody"), handled=False)


class Handler:
    def __init__(self, manners):
        self.manners = manners
        self.known = set()

    async def handle_EHLO(self, server, session, envelope, hostname, responses):
        session.host_name = hostname
        is_name = re.fullmatch(r"[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)*\.[A-Za-z][A-Za-z0-9-]*", hostname)
        if "strict" in self.manners and not is_name:
            return [f"504 5.5.2 <{hostname}>: Helo command rejected: need fully-qualified hostname"]
        return responses

    async def handle_RCPT(self, server, session, envelope, address, options):
        if "later" in self.manners and address not in self.known:
            self.known.add(address)
            return f"451 4.7.1 <{address}>: greylisted, come back later"
        if "refuse" in self.manners or address.startswith("nobody@"):
            return f"550 5.1.1 <{address}>: nobody here"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        raw = envelope.content
        mail = email.message_from_bytes(raw, policy=email.policy.default)
        parts = {part.get_content_type(): part.get_content() for part in mail.walk() if not part.is_multipart()}
        sender = mail["from"].addresses[0]
        say(
            {
                "greeting": session.host_name,
                "tls": session.ssl is not None,
                "envelope": {"from": envelope.mail_from, "to": envelope.rcpt_tos},
                "from": {"name": sender.display_name, "address": sender.addr_spec},
                "to": mail["to"].addresses[0].addr_spec,
                "subject": str(mail["subject"]),
                "date": mail["date"].datetime.isoformat(),
                "messageId": str(mail["message-id"]),
                "type": mail.get_content_type(),
                "ascii": raw.isascii(),
                "parts": parts,
                "defects": [str(defect) for part in mail.walk() for defect in part.defects],
            }
        )
        return "250 OK"


def say(what):
    print(json.dumps(what), flush=True)


async def main():
    handler = Handler(sys.argv[1:])
    tls = {}
    for folder in (argument.removeprefix("tls=") for argument in sys.argv[1:] if argument.startswith("tls=")):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(f"{folder}/cert.pem", f"{folder}/key.pem")
        tls = {"tls_context": context, "require_starttls": True}
    login = {}
    if "login" in handler.manners:
        login = {"authenticator": knows_ann, "auth_required": True, "auth_exclude_mechanism": ["PLAIN"]}
    loop = asyncio.get_running_loop()
    server = await loop.create_server(lambda: Relay(handler, hostname="relay.test", **tls, **login), "127.0.0.1", 0)
    print("PORT", server.sockets[0].getsockname()[1], flush=True)
    await loop.run_in_executor(None, sys.stdin.read)


asyncio.run(main())
