#include "fsm/snapshot/snapshot.h"

#include <algorithm>
#include <limits>
#include <memory>
#include <utility>
#include <vector>

#include "fsm/command.h"
#include "fsm/text.h"
#include "fsm/transaction.h"

namespace cairn::fsm {

static_assert(value_bytes_max <= UINT32_MAX);

std::string newer_version_text(Version version) {
    return "the data has cluster version " + std::to_string(version) +
           ", but this program supports only up to " + std::to_string(latest_version) + "; " +
           std::string(upgrade_advice);
}

SnapshotLoader SnapshotLoader::scanner() {
    SnapshotLoader loader;
    loader.only_scans_ = true;
    return loader;
}

bool SnapshotLoader::feed(std::string_view bytes) {
    record_ = carried_;
    while (failure_.text.empty() && !scanned_) {
        const std::size_t taken = std::min(bytes.size(), wanted_ - record_.size());
        if (carried_.empty()) {  // a record within `bytes` needs no copy
            record_ = {bytes.data() - record_.size(), record_.size() + taken};
        } else {
            record_ = carried_.append(bytes.substr(0, taken));
        }
        bytes.remove_prefix(taken);
        bytes_taken_ += taken;
        if (record_.size() < wanted_) {
            carried_.reserve(wanted_);
            if (carried_.empty()) {
                carried_ = record_;
            }
            return true;
        }
        (this->*step_)();
    }
    return false;
}

std::optional<StateMachine> SnapshotLoader::finish(LoadFailure& failure) {
    if (failure_.text.empty() && step_ != &SnapshotLoader::on_excess) {
        fail("the snapshot is incomplete");
    }
    if (!failure_.text.empty()) {
        failure = failure_;
        return std::nullopt;
    }
    fail("the state was already taken");
    return std::move(machine_);
}

void SnapshotLoader::expect(std::size_t bytes, Step step) {
    wanted_ = record_.size() + bytes;
    step_ = step;
}

void SnapshotLoader::wait_for_tag() {
    record_ = {};
    carried_.clear();
    expect(1, &SnapshotLoader::on_tag);
}

void SnapshotLoader::on_header() {
    if (!snapshot::decode_header(record_, header_)) {
        return fail("not a snapshot");
    }
    if (header_.version > latest_version) {
        failure_ = {newer_version_text(header_.version), true};
        return;
    }
    // Each outcome has an entry of its own, and so had each value before there were transactions.
    const int writes_max =
        header_.version >= transactions_version ? small_transaction_operations_max : 1;
    const bool has_too_many_values =
        header_.version < etcd_version &&
        header_.values / static_cast<std::uint64_t>(writes_max) > header_.applied_index;
    if (has_too_many_values || header_.outcomes > header_.applied_index) {
        return fail("more values or idempotency results than log entries");
    }
    if (header_.time_ns < 0) {
        return fail("negative cluster time");
    }
    if (header_.applied_index == 0 && (header_.time_ns != 0 || header_.utc_offset_ns != 0)) {
        return fail("cluster time without log entries");
    }
    snapshot::add_header(header_, digest_);
    machine_.version_ = header_.version;
    machine_.applied_index_ = header_.applied_index;
    machine_.time_ns_ = header_.time_ns;
    machine_.utc_offset_ns_ = header_.utc_offset_ns;
    machine_.history_.reset(header_.applied_index, machine_.utc_ns());
    tokens_left_ = header_.version >= tokens_version;
    events_left_ = header_.version >= transactions_version;
    wait_for_tag();
    if (header_.version >= attributes_version) {
        expect(snapshot::periods_head_bytes, &SnapshotLoader::on_periods_head);
    } else if (header_.utc_offset_ns != 0) {
        machine_.write_times_.note_offset(0, 0, header_.utc_offset_ns);
    }
}

void SnapshotLoader::on_periods_head() {
    const std::size_t count = snapshot::decode<std::uint32_t>(record_);
    if (record_[0] != snapshot::periods_tag || count > WriteTimes::periods_max) {
        return fail("the clock periods are missing, or too many");
    }
    expect(count * snapshot::period_bytes, &SnapshotLoader::on_periods);
}

void SnapshotLoader::on_periods() {
    std::vector<ClockPeriod> periods;
    for (std::size_t at = snapshot::periods_head_bytes; at < record_.size();
         at += snapshot::period_bytes) {
        periods.push_back(snapshot::decode<ClockPeriod>(record_, at));
    }
    if (!machine_.write_times_.restore(std::move(periods))) {
        return fail("the clock periods are not sorted");
    }
    digest_.add(record_);
    wait_for_tag();
    if (header_.version >= limits_version) {
        expect(snapshot::limits_bytes, &SnapshotLoader::on_limits);
    }
}

void SnapshotLoader::on_limits() {
    if (record_[0] != snapshot::limits_tag) {
        return fail("the limits are missing");
    }
    const auto record = snapshot::decode<snapshot::LimitsRecord>(record_);
    machine_.set_limits(record.limits);
    machine_.earlier_.set_grace_bytes(record.versions_grace_bytes);
    digest_.add(record_);
    wait_for_tag();
    if (header_.version >= etcd_version) {
        expect(snapshot::fields_head_bytes, &SnapshotLoader::on_fields_head);
    }
}

void SnapshotLoader::on_fields_head() {
    expect(snapshot::decode<std::uint16_t>(record_), &SnapshotLoader::on_fields);
}

// Whoever uses the fields encodes them again, which finds unknown and misplaced ones.
void SnapshotLoader::on_fields() {
    const std::string_view message = record_.substr(snapshot::fields_head_bytes);
    if (!fields_.ParseFromArray(message.data(), static_cast<int>(message.size()))) {
        return fail("invalid fields");
    }
    if (machine_.revision_ != 0) {
        fields_record_ = record_;
        if (!tokens_left_) {  // those of a value are added with its record
            digest_.add(record_);
        }
        return wait_for_tag();
    }
    machine_.revision_ = fields_.revision();
    machine_.compact_index_ = fields_.compact_index();
    machine_.forgotten_index_ = fields_.forgotten_index();
    machine_.freeze_ = Freeze::decode(fields_);
    if (!is_index(fields_.revision()) || fields_.compact_index() > fields_.revision() ||
        fields_.forgotten_index() > header_.applied_index ||
        snapshot::fields_of(machine_) != record_) {
        return fail("invalid revision");
    }
    fields_.Clear();
    digest_.add(record_);
    wait_for_tag();
    if (header_.version >= stores_version) {
        expect(snapshot::catalog_head_bytes, &SnapshotLoader::on_catalog_head);
    }
}

void SnapshotLoader::on_catalog_head() {
    const std::size_t bytes = snapshot::decode<std::uint32_t>(record_);
    if (record_[0] != snapshot::catalog_tag || bytes > catalog_bytes_max) {
        return fail("the catalog is missing, or too large");
    }
    expect(bytes, &SnapshotLoader::on_catalog);
}

void SnapshotLoader::on_catalog() {
    const std::string_view bytes = record_.substr(snapshot::catalog_head_bytes);
    std::optional<Catalog> catalog = Catalog::decode(bytes);
    if (!catalog && Catalog::needs_later_release(bytes)) {
        failure_ = {
            "the data has a feature that this program lacks; " + std::string(upgrade_advice), true};
        return;
    }
    if (!catalog || (!catalog->stores().empty() && !is_index(catalog->stores().rbegin()->first))) {
        return fail("invalid catalog");
    }
    digest_.add(bytes);
    machine_.catalog_ = std::make_shared<const Catalog>(*std::move(catalog));
    wait_for_tag();
}

void SnapshotLoader::on_tag() {
    const bool values_left = values_ < header_.values;
    const bool outcomes_left = outcomes_ < header_.outcomes;
    const char expected = values_left     ? snapshot::value_tag
                          : outcomes_left ? snapshot::outcome_tag
                          : tokens_left_  ? snapshot::tokens_tag
                          : events_left_  ? snapshot::event_tag
                                          : snapshot::footer_tag;
    // Notes come before each value, and after the values before each deletion.
    const bool has_notes = header_.version >= transactions_version;
    const bool may_be_notes = values_left || (outcomes_ == 0 && tokens_left_);
    if (header_.version >= etcd_version && record_[0] == snapshot::fields_tag &&
        fields_record_.empty() && !next_.has_notes && extras_.empty() &&
        (may_be_notes || expected == snapshot::event_tag)) {
        return expect(snapshot::fields_head_bytes - 1, &SnapshotLoader::on_fields_head);
    }
    if (has_notes && !next_.has_notes && may_be_notes && extras_.empty() &&
        record_[0] == snapshot::notes_tag) {
        return expect(snapshot::notes_head_bytes - 1, &SnapshotLoader::on_notes_head);
    }
    if (next_.has_notes && comment_.empty() && record_[0] == snapshot::comment_tag) {
        return expect(snapshot::comment_head_bytes - 1, &SnapshotLoader::on_comment_head);
    }
    if (has_notes && (next_.has_notes || values_left || past_.exists() ||
                      (tokens_left_ && !fields_record_.empty()))) {
        return next_.has_notes && record_[0] == snapshot::value_tag
                   ? expect(snapshot::value_head_bytes - 1, &SnapshotLoader::on_value_head)
                   : fail("unexpected record type");
    }
    const bool may_have_extras =
        header_.version >= attributes_version &&
        (expected == snapshot::outcome_tag || expected == snapshot::event_tag);
    if (may_have_extras && extras_.empty() && record_[0] == snapshot::extras_tag) {
        return expect(snapshot::extras_head_bytes - 1, &SnapshotLoader::on_extras_head);
    }
    const bool is_between_events =
        expected == snapshot::event_tag && extras_.empty() && fields_record_.empty();
    if (is_between_events && record_[0] == snapshot::overdue_tag &&
        header_.version >= stores_version) {
        return expect(snapshot::overdue_bytes - 1, &SnapshotLoader::on_overdue);
    }
    if (is_between_events && record_[0] == snapshot::oldest_tag) {
        return expect(snapshot::oldest_bytes - 1, &SnapshotLoader::on_oldest);
    }
    if (record_[0] != expected) {
        return fail("unexpected record type");
    }
    if (values_left) {
        expect(snapshot::value_head_bytes - 1, &SnapshotLoader::on_value_head);
    } else if (outcomes_left) {
        expect(snapshot::outcome_head_bytes - 1, &SnapshotLoader::on_outcome_head);
    } else if (tokens_left_) {
        expect(snapshot::tokens_head_bytes - 1, &SnapshotLoader::on_tokens_head);
    } else if (events_left_) {
        expect(snapshot::event_head_bytes - 1, &SnapshotLoader::on_event_head);
    } else {
        expect(snapshot::footer_bytes - 1, &SnapshotLoader::on_footer);
    }
}

void SnapshotLoader::on_extras_head() {
    const auto head = snapshot::decode<snapshot::ExtrasHead>(record_);
    expect(head.lease_bytes + head.prev_lease_bytes, &SnapshotLoader::on_extras);
}

void SnapshotLoader::on_extras() {
    const auto head = snapshot::decode<snapshot::ExtrasHead>(record_);
    const std::string_view leases = record_.substr(snapshot::extras_head_bytes);
    extras_ = {head.owner, Bytes::or_null(leases.substr(0, head.lease_bytes)),
               Bytes::or_null(leases.substr(head.lease_bytes))};
    const auto is_lease = [this](const Bytes& lease) { return !lease || is_name(*lease); };
    const bool is_of_outcome = outcomes_ < header_.outcomes;
    if (extras_.empty() || !is_lease(extras_.lease) || !is_lease(extras_.prev_lease) ||
        (is_of_outcome ? extras_.prev_lease != nullptr : extras_.owner != 0)) {
        return fail("invalid lease or token of an idempotency result or event");
    }
    if (!is_of_outcome) {
        digest_.add(record_);
    }
    wait_for_tag();
}

void SnapshotLoader::on_notes_head() {
    using snapshot::NotesHead;
    const auto head = snapshot::decode<NotesHead>(record_);
    const bool is_older = head.has(NotesHead::older);
    is_deletion_ = head.has(NotesHead::deletion);
    const bool is_before_7 = header_.version < attributes_version;
    Marks marks;
    if (!set_marks(marks, head.flags >> NotesHead::marks_shift) ||
        (is_deletion_ && marks != Marks()) || head.time_ns < 0 ||
        (is_before_7 && head.time_ns > header_.time_ns) || head.by_bytes > token_name_bytes_max ||
        (head.has(NotesHead::expired) && !is_deletion_) ||
        (head.lease_bytes > 0 && (is_deletion_ || (is_before_7 && is_older)))) {
        return fail("invalid notes of a value");
    }
    const bool has_all = values_ == header_.values;
    if (!is_older && is_deletion_ != has_all) {
        return fail("more or fewer values than announced");
    }
    next_ = {.has_notes = true,
             .is_older = is_older,
             .notes = {.time_ns = head.time_ns,
                       .expired = head.has(NotesHead::expired),
                       .is_truncated = head.has(NotesHead::truncated)},
             .marks = marks};
    by_bytes_ = head.by_bytes;
    expect(head.by_bytes + head.lease_bytes, &SnapshotLoader::on_notes);
}

void SnapshotLoader::on_notes() {
    const std::string_view texts = record_.substr(snapshot::notes_head_bytes);
    const std::string_view author = texts.substr(0, by_bytes_);
    next_.lease = Bytes::or_null(texts.substr(by_bytes_));
    if ((next_.lease && !is_name(*next_.lease)) || (!author.empty() && !valid_name(author))) {
        return fail("invalid name of a lease or token");
    }
    last_author_.assign(author, {});
    next_.notes.attribution = last_author_;
    wait_for_tag();
}

void SnapshotLoader::on_value_head() {
    value_ = snapshot::decode<snapshot::ValueHead>(record_);
    if (value_.name_bytes == 0 || value_.name_bytes > any_name_bytes_max ||
        value_.bytes > value_bytes_max) {
        return fail("invalid length of a name or value");
    }
    if (!is_index(value_.index) || !is_deadline(value_.deadline_ns)) {
        return fail("invalid index or expiry time of a value");
    }
    expect(value_.name_bytes, &SnapshotLoader::on_name);
}

void SnapshotLoader::on_name() {
    const std::string_view name = record_.substr(snapshot::value_head_bytes);
    if (!is_name_in_order(name)) {
        return fail("names are not sorted");
    }
    if (!is_name(name)) {
        return fail("invalid name");
    }
    last_name_ = name;
    expect(value_.bytes, &SnapshotLoader::on_value);
}

// Deleted names are in the order of their deletion.
bool SnapshotLoader::is_name_in_order(std::string_view name) const {
    if (past_.exists()) {
        return name == last_name_;
    }
    return values_ < header_.values ? name > last_name_
                                    : machine_.values_.find(name) == nullptr &&
                                          machine_.earlier_.deleted().find(name) == nullptr;
}

void SnapshotLoader::on_outcome_head() {
    outcome_ = snapshot::decode<snapshot::OutcomeHead>(record_);
    // The result of a transaction can be larger than any value.
    if (outcome_.key_bytes == 0 || outcome_.bytes > Limits{}.outcome_bytes_max) {
        return fail("invalid length of an idempotency key or its result");
    }
    if (!is_index(outcome_.entry_index) || outcome_.entry_index <= last_entry_index_) {
        return fail("invalid log index of an idempotency result");
    }
    if (outcome_.deadline_ns <= 0 || outcome_.deadline_ns < last_deadline_ns_ ||
        outcome_.deadline_ns > idempotency_deadline_ns(header_.time_ns)) {
        return fail("invalid expiry time of an idempotency result");
    }
    const bool has_value = outcome_.value_index != 0;
    if (!has_value && (outcome_.bytes != 0 || outcome_.value_deadline_ns != 0 || extras_.lease)) {
        return fail("incomplete value in an idempotency result");
    }
    if (outcome_.status > static_cast<std::uint8_t>(Status::idempotency_mismatch) ||
        outcome_.kind > static_cast<std::uint8_t>(Output::Kind::transaction) ||
        outcome_.created > 1) {
        return fail("unknown type of idempotency result");
    }
    last_entry_index_ = outcome_.entry_index;
    last_deadline_ns_ = outcome_.deadline_ns;
    expect(outcome_.key_bytes + outcome_.bytes, &SnapshotLoader::on_outcome);
}

void SnapshotLoader::on_tokens_head() {
    const std::size_t bytes = snapshot::decode<std::uint32_t>(record_);
    if (bytes > token_table_bytes_max) {
        return fail("invalid length of the access tokens");
    }
    expect(bytes, &SnapshotLoader::on_tokens);
}

void SnapshotLoader::on_tokens() {
    const std::string_view bytes = record_.substr(snapshot::tokens_head_bytes);
    std::optional<TokenTable> tokens = TokenTable::decode(bytes);
    const auto fits = [this](const Token* token) {
        return (token->kind == Token::Kind::user || is_index(token->index)) &&
               is_deadline(token->deadline_ns) &&
               (token->deadline_ns == 0 || token->deadline_ns > header_.time_ns);
    };
    if (!tokens || !std::ranges::all_of(tokens->tokens(), fits) ||
        (!tokens->users().empty() && header_.version < users_version)) {
        return fail("invalid access tokens");
    }
    digest_.add(bytes);
    if (only_scans_) {
        std::string& tail = scanned_.emplace(WithoutEvents{bytes_taken_, {}}).tail;
        snapshot::append_oldest({header_.applied_index}, tail);
        digest_.add(tail);
        snapshot::append_footer({header_.values, header_.outcomes, digest_.value()}, tail);
        return;
    }
    machine_.tokens_ = std::make_shared<const TokenTable>(*std::move(tokens));
    tokens_left_ = false;
    wait_for_tag();
}

void SnapshotLoader::on_footer() {
    const auto footer = snapshot::decode<snapshot::Footer>(record_);
    if (footer.values != header_.values || footer.outcomes != header_.outcomes) {
        return fail("the record counts in header and footer differ");
    }
    if (footer.digest != digest_.value()) {
        return fail("checksum mismatch");
    }
    machine_.advance_history();
    expect(1, &SnapshotLoader::on_excess);
}

void SnapshotLoader::on_excess() {
    fail("unexpected data after the end");
}

void SnapshotLoader::on_value() {
    snapshot::Record record = std::exchange(next_, {});
    const bool is_deletion = std::exchange(is_deletion_, false);
    if (!is_deletion) {
        record.bytes = Bytes(record_.substr(snapshot::value_head_bytes + value_.name_bytes));
    } else if (value_.bytes != 0 || value_.deadline_ns != 0) {
        return fail("a deletion with a value");
    }
    if (record.is_older && value_.deadline_ns != 0) {
        return fail("an earlier version that expires");
    }
    if (!comment_.empty()) {
        share_comment(record.notes.attribution, value_.index);
        comment_.clear();
    }
    record.index = value_.index;
    record.deadline_ns = value_.deadline_ns;
    Value value{.index = record.index, .deadline_ns = record.deadline_ns, .marks = record.marks};
    if (!take_version_fields(record, value)) {
        return fail("invalid fields of a value");
    }
    snapshot::add_record(last_name_, record, digest_);
    digest_.add_part(record.bytes.or_empty());
    // The oldest says whether there were older ones.
    const bool is_truncated = std::exchange(record.notes.is_truncated, false);
    if (is_truncated && past_.exists()) {
        return fail("truncated in the middle");
    }
    past_.is_truncated = past_.is_truncated || is_truncated;
    PastValue version{std::move(record.bytes), record.index, std::move(record.notes),
                      std::move(record.lease), record.marks};
    if (record.is_older) {
        machine_.earlier_.count_loaded(version);
        if (past_.add(std::move(version))) {
            return fail("too many versions of a value");
        }
    } else if (only_scans_) {
        past_ = {};
        values_ += is_deletion ? 0 : 1;
    } else if (is_deletion) {
        DeletedValue deleted{last_name_, std::move(version), std::exchange(past_, {})};
        if (!deleted.past.exists()) {
            return fail("a deletion of nothing");
        }
        machine_.earlier_.add_deleted(std::move(deleted));
    } else {
        value.bytes = std::move(version.bytes);
        value.lease = std::move(version.lease);
        machine_.track(machine_.values_.load(
            last_name_, {std::move(value), std::move(version.notes), std::exchange(past_, {})}));
        if (++values_ == header_.values) {
            machine_.values_.finish_loading();
        }
    }
    wait_for_tag();
}

void SnapshotLoader::on_outcome() {
    snapshot::Extras extras = std::exchange(extras_, {});
    KeptOutcome kept{std::string(record_.substr(snapshot::outcome_head_bytes, outcome_.key_bytes)),
                     outcome_.fingerprint,
                     outcome_.deadline_ns,
                     {.status = static_cast<Status>(outcome_.status),
                      .kind = static_cast<Output::Kind>(outcome_.kind),
                      .created = outcome_.created != 0,
                      .index = outcome_.index,
                      .replayed = true,
                      .first_applied_index = outcome_.entry_index},
                     extras.owner};
    Output& output = kept.output;
    if (outcome_.value_index != 0) {
        (output.kind == Output::Kind::update ? output.prev_value : output.value) =
            Value{Bytes(record_.substr(snapshot::outcome_head_bytes + outcome_.key_bytes)),
                  outcome_.value_index, outcome_.value_deadline_ns, std::move(extras.lease)};
    }
    if (!is_output(output)) {
        return fail("inconsistent idempotency result");
    }
    snapshot::add_outcome_head(outcome_.entry_index, kept, digest_);
    if (const Value* const value = snapshot::value_of(output)) {
        digest_.add_part(*value->bytes);
    }
    if (!only_scans_ && !machine_.kept_.restore(outcome_.entry_index, std::move(kept))) {
        return fail("repeated idempotency key, or too many results");
    }
    ++outcomes_;
    wait_for_tag();
}

void SnapshotLoader::fail(const char* reason) {
    failure_.text = "invalid state at byte " + std::to_string(bytes_taken_) + ": " + reason;
}

bool SnapshotLoader::is_deadline(std::int64_t deadline_ns) const {
    constexpr std::int64_t end_of_time = std::numeric_limits<std::int64_t>::max();
    return deadline_ns >= 0 && (header_.time_ns > end_of_time - ttl_ns_max ||
                                deadline_ns <= header_.time_ns + ttl_ns_max);
}

bool SnapshotLoader::is_output(const Output& output) const {
    if (!is_coherent(output)) {
        return false;
    }
    const Value* const value = snapshot::value_of(output);
    if (output.kind == Output::Kind::transaction) {
        return output.index == output.first_applied_index &&
               (value == nullptr || value->index == output.index);
    }
    if (value != nullptr &&
        (value->index >= output.first_applied_index || !is_deadline(value->deadline_ns))) {
        return false;
    }
    const bool wrote = output.status == Status::ok &&
                       (output.kind == Output::Kind::set || output.kind == Output::Kind::update);
    if (wrote) {
        return output.index == output.first_applied_index;
    }
    return output.index < output.first_applied_index &&
           (!output.value || output.index == output.value->index);
}

}  // namespace cairn::fsm
