"""A site whose devices are imported, stocked, assigned, deleted, restored and lost between its recoveries.

After every step and every recovery, no assigned token may accept a code that its device has used, as far as the site
can know that. At the end, every device must sign in after the cure in docs/tokens.md. No deletion
can be undone once its user has reported a loss, in whichever history. `RevokingSite` adds the other revocations.

To add a step, write a method that takes a device, and list it in `steps`. It does nothing if it doesn't apply.
"""

from dataclasses import dataclass
from hashlib import sha256

from cluster.state.core.results import Code, Decision
from cluster.state.settings.commands import SetSettings
from cluster.state.sign_in.commands import Verify
from cluster.state.tokens.commands import (
    AssignToken,
    DeleteToken,
    EnableToken,
    EraseToken,
    PutClassifiedToken,
    ReportLost,
    RestoreToken,
    ResyncToken,
    UnassignToken,
)
from cluster.state.tokens.records import TOKENS, TokenStatus, TokenType
from cluster.state.users.commands import AddUser, DeleteUser, EnableUser, RestoreUser, UnlockUser
from cluster.state.users.records import USERS
from factors.otp import Algorithm, Otp, code_at, step_at
from tests.recovery.restored_site import OWNERS
from tests.recovery.revoking_site import RevokingSite

HOLDERS = ("frank", "gina", "hugo")
PERIOD_S = 30
WINDOW = 10  # counters
PRESSES_MAX = 100  # an owner who would need more asks for the cure
FAST_CLOCK_STEPS = 20
DELETIONS_TRIED = 5
PAUSE_S = 240  # after a recovery, time-based tokens wait for three minutes at most


@dataclass
class Device:
    """A physical device. It has any number of tokens in stock, and one at most that is assigned."""

    name: str
    type: TokenType
    counter: int = 0  # of the next code that it shows
    steps_ahead: int = 0

    @property
    def secret(self):
        return sha256(self.name.encode()).digest()[:19] + b"!"

    @property
    def is_timed(self):
        return self.type is TokenType.TOTP

    def code_at(self, position):
        return code_at(Otp(self.secret, Algorithm.SHA1, 8), position)


@dataclass
class Deletion:
    """The removal of one token. `is_lost`: it was final, or its user has reported a loss since."""

    device: Device
    token_id: str
    user_id: str
    at_ms: int
    is_lost: bool = False


class TokenSite(RevokingSite):
    """Dora and Erin have two devices with one secret. `RestoredSite` checks that neither gets the other's counter."""

    def __init__(self, *arguments):
        self.devices = [Device("key", TokenType.HOTP), Device("card", TokenType.HOTP), Device("app", TokenType.TOTP)]
        self.deletions = []  # of all histories
        super().__init__(*arguments)

    def set_up(self):
        super().set_up()
        self.commit(SetSettings((("deleted_users_days", 30), ("keep_deleted_tokens", 1))))
        for name in HOLDERS:
            self.commit(AddUser(name))

    def secret_of(self, name):
        return super().secret_of("dora" if name == "erin" else name)

    @property
    def steps(self):
        return (
            self.use,
            self.use,
            self.import_for_user,
            self.import_into_stock,
            self.import_newer_export,
            self.import_wrong_export,
            self.assign,
            self.unassign,
            self.delete,
            self.delete_for_good,
            self.undo_deletions,
            self.delete_and_undo,
            self.report_lost,
            self.delete_and_restore_user,
            self.resynchronize,
            self.cure,
        )

    def recover_at_random(self):
        """The recovery point may lie between a user's deletion and its undoing."""
        super().recover_at_random()
        for name in HOLDERS:
            if self.state.read_packed(USERS, name.encode()) is None:
                self.commit(RestoreUser(name))
                self.check_codes()
        for device in self.devices:  # data that may be forged has only disabled what was deleted
            for token_id, token in self.tokens_of(device).items():
                if token.status is TokenStatus.DISABLED:
                    self.commit(EnableToken(token_id))
                    self._delete(device, token_id)
        for name in HOLDERS:
            self.commit(EnableUser(name))
        self.undo_deletions(self.chance.choice(self.devices))

    def change_more(self):
        super().change_more()
        for _ in range(self.chance.randint(2, 12)):
            step = self.chance.choice(self.steps)
            step(self.chance.choice(self.devices))
            self.check_codes()
            self.clock.seconds += 1

    def cure_all_devices(self):
        for device in self.devices:
            self.import_for_user(device)
            self.cure(device)

    # What the site has

    def tokens_of(self, device):
        tokens = {key.decode(): self.state.read(TOKENS, key) for key in self.state.keys(TOKENS)}
        return {token_id: token for token_id, token in tokens.items() if token.secret.rstrip(b"\0") == device.secret}

    def assigned(self, device):
        """The ID and the record of the device's assigned token, or twice None."""
        for token_id, token in self.tokens_of(device).items():
            if token.user_id:
                return token_id, token
        return None, None

    # The model

    def codes_to_refuse(self, later_codes, has_all_keys):
        """Data that may be forged only skips codes, and any deletion gives those back. OWNERS are never added again."""
        return {(name, position) for name, position in later_codes if has_all_keys or name in OWNERS}

    def check_codes(self):
        super().check_codes()
        used = self.life.codes_until(self.state.position.index)
        for device in self.devices:
            _, token = self.assigned(device)
            for name, position in used:
                if token and name == device.name:
                    assert self._refuses(token, position), f"a used code works again: {position} of {name}"

    def _refuses(self, token, position):
        if token.type is TokenType.HOTP:
            return position < token.counter
        has_expired = position < step_at(self.now_ms, PERIOD_S) - 1
        return has_expired or position <= token.last_step or position in token.hidden

    def _record_accepted(self, device, *positions):
        for position in positions:
            self.life.accepted.append((self.state.position.index, (device.name, position)))

    # What owners do

    def _next_position(self, device):
        if device.is_timed:
            self.clock.seconds += PERIOD_S
            return step_at(self.now_ms, PERIOD_S) + device.steps_ahead
        device.counter += 1
        return device.counter - 1

    def _signs_in(self, device):
        token_id, token = self.assigned(device)
        position = self._next_position(device)
        result = self.commit(Verify(token.user_id, device.code_at(position), token_id), "client/vpn")
        if result.decision is not Decision.ACCEPT:
            self.commit(UnlockUser(token.user_id))
            return False
        self._record_accepted(device, position)
        return True

    def use(self, device):
        """The owner presses the button or waits, as the manual says, and otherwise asks for the cure."""
        self.import_for_user(device)
        _, token = self.assigned(device)
        if device.is_timed:
            if not self._signs_in(device):
                self.clock.seconds += PAUSE_S
                if not self._signs_in(device):
                    self.cure(device)
        elif token.counter - PRESSES_MAX <= device.counter <= token.counter + WINDOW:
            device.counter = max(device.counter, token.counter)
            for _ in range(self.chance.choice((1, 25))):
                assert self._signs_in(device), "the owner is locked out"
        else:
            self.cure(device)

    # What operators do

    def _put(self, device, user_id, serial, counter=0, secret=None):
        command = PutClassifiedToken(
            user_id,
            device.type,
            digits=8,
            period_s=PERIOD_S if device.is_timed else 0,
            counter=counter,
            secret=secret or device.secret + bytes(self.chance.choice((0, 0, 1))),  # HMAC ignores a last zero byte
            serial=serial,
            revives=True,  # used codes must stay used even then
        )
        self.commit(command, generated=self.chance.randbytes(30))

    def _new_serial(self):
        return self.chance.randbytes(6).hex()

    def import_for_user(self, device):
        _, token = self.assigned(device)
        if token is None:
            self._put(device, self.chance.choice(HOLDERS), self.chance.choice(("", self._new_serial())))

    def import_into_stock(self, device):
        self._put(device, "", self._new_serial())

    def _import_counter(self, device, counter):
        _, token = self.assigned(device)
        if token and not device.is_timed:
            self._put(device, token.user_id, token.serial, counter, token.secret)

    def import_newer_export(self, device):
        """The device was used at the former server meanwhile."""
        device.counter += self.chance.choice((30, 300))
        self._import_counter(device, device.counter)

    def import_wrong_export(self, device):
        self._import_counter(device, device.counter + self.chance.choice((150, 5000)))

    def assign(self, device):
        tokens = [*self.tokens_of(device).values()]
        if tokens and not any(token.user_id for token in tokens):
            self.commit(AssignToken(self.chance.choice(tokens).serial, self.chance.choice(HOLDERS)))

    def unassign(self, device):
        _, token = self.assigned(device)
        if token and token.serial:
            self.commit(UnassignToken(token.serial))

    def _record_deletion(self, device, token_id, user_id):
        deletion = Deletion(device, token_id, user_id, self.state.position.stamp_ms)
        self.deletions.append(deletion)
        return deletion

    def _delete(self, device, token_id, command=DeleteToken):
        user_id = self.tokens_of(device)[token_id].user_id
        self.commit(command(token_id))
        return self._record_deletion(device, token_id, user_id)

    def _undo(self, deletion):
        """Try what `watchword token restore TOKEN_ID` does, and return whether the token is back."""
        command = RestoreToken(deletion.token_id, deletion.at_ms, is_chosen_by_id=True)
        is_back = self.commit(command, may_be_refused=True).code is Code.OK
        assert not (is_back and deletion.is_lost), "a token that was reported lost has returned"
        if is_back:
            self.commit(EnableToken(deletion.token_id))  # a recovery may have disabled it before its deletion
        self.check_codes()
        return is_back

    def delete(self, device):
        if token_ids := [*self.tokens_of(device)]:
            self._delete(device, self.chance.choice(token_ids))

    def delete_for_good(self, device):
        if token_ids := [*self.tokens_of(device)]:
            self._delete(device, self.chance.choice(token_ids), EraseToken).is_lost = True

    def undo_deletions(self, device):
        """An operator tries the device's latest deletions, whatever has happened since."""
        own_deletions = [deletion for deletion in self.deletions if deletion.device is device]
        for deletion in own_deletions[-DELETIONS_TRIED:]:
            self._undo(deletion)

    def delete_and_undo(self, device):
        """In between, the user may report a loss, or the device may be used under another ID."""
        self.use(device)
        token_id, _ = self.assigned(device)
        deletion = self._delete(device, token_id)
        meanwhile = self.chance.choice(("nothing", "loss", "use"))
        if meanwhile == "loss":
            self._report_loss_of(deletion.user_id)
        elif meanwhile == "use":
            self.assign(device)
            self.use(device)
        is_back = self._undo(deletion)
        if meanwhile == "nothing":
            assert is_back, "a deleted token has not returned"
            self.use(device)

    def report_lost(self, device):
        """The user has the device's token, or had it until it was deleted."""
        _, token = self.assigned(device)
        former_users = [deletion.user_id for deletion in self.deletions if deletion.device is device]
        user_id = token.user_id if token else next(filter(None, reversed(former_users)), "")
        if user_id:
            self._report_loss_of(user_id)

    def _report_loss_of(self, user_id):
        devices = {token_id: device for device in self.devices for token_id in self.tokens_of(device)}
        for event in self.commit(ReportLost(user_id)).events:
            if event.kind == "token_deleted":
                self._record_deletion(devices[event.token_id], event.token_id, user_id)
            elif event.kind == "token_disabled":  # it has a serial number, and turns out to be hardware
                self.commit(EnableToken(event.token_id))
        for deletion in self.deletions:
            if deletion.user_id == user_id:
                deletion.is_lost = True

    def delete_and_restore_user(self, device):
        """In between, another user may get the device."""
        _, token = self.assigned(device)
        if token is None:
            return
        self.commit(DeleteUser(token.user_id))
        if self.chance.random() < 0.5:
            self._put(device, next(name for name in HOLDERS if name != token.user_id), "")
            self.use(device)
        self.commit(RestoreUser(token.user_id))

    def resynchronize(self, device):
        """A clock has run ahead, or a button was pressed in a pocket."""
        token_id, token = self.assigned(device)
        if token is None:
            return
        if device.is_timed:
            device.steps_ahead = FAST_CLOCK_STEPS
            is_in_reach = token.last_step < step_at(self.now_ms, PERIOD_S) + FAST_CLOCK_STEPS
        else:
            device.counter += 40
            is_in_reach = 0 <= device.counter - token.counter < 900
        if is_in_reach:
            first = self._next_position(device)
            second = self._next_position(device)
            self.commit(ResyncToken(token_id, device.code_at(first), device.code_at(second)))
            self._record_accepted(device, first, second)

    def cure(self, device):
        """Delete the token, and import it again with the right counter or clock."""
        token_id, token = self.assigned(device)
        if token is None:
            return
        self._delete(device, token_id)
        device.steps_ahead = 0
        self._put(device, token.user_id, token.serial, 0 if device.is_timed else device.counter)
        self.check_codes()
        if not device.is_timed:
            assert self._signs_in(device), "the cure has not given back the skipped codes"
            return
        used = {
            position for life in self.lives.values() for _, (name, position) in life.accepted if name == device.name
        }
        while not self._signs_in(device):
            now = step_at(self.now_ms, PERIOD_S)
            assert used & {now, now + 1}, "the cure has not given back the skipped codes"
