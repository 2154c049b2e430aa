#include "tests/sim/reference.h"

#include <algorithm>

#include "fsm/command.h"
#include "fsm/etcd/txn.h"
#include "server/store/apply_entry.h"
#include "tests/sim/disk.h"

namespace cairn::sim {

namespace {

std::uint64_t digest_of(const std::optional<fsm::Value>& value) {
    if (!value) {
        return 1;
    }
    return mix(hash_of(*value->bytes) ^ mix(value->index) ^
               mix(static_cast<std::uint64_t>(value->deadline_ns) + 7));
}

// All names and prefixes that a command needs a right for.
std::vector<std::string> names_in(const server::v1::Command& command) {
    std::vector<std::string> names;
    if (command.has_value()) {
        names.push_back(command.value().name());
    }
    for (const fsm::NameUse& use : fsm::uses_of(command.etcd().txn())) {
        names.emplace_back(use.common_prefix());
    }
    for (const auto& operation : command.transaction().transaction().operations()) {
        const auto* const reflection = operation.GetReflection();
        std::vector<const google::protobuf::FieldDescriptor*> fields;
        reflection->ListFields(operation, &fields);
        const google::protobuf::Message& part = reflection->GetMessage(operation, fields.at(0));
        part.GetReflection()->ListFields(part, &fields);
        for (const auto* const field : fields) {
            if (field->name() == "name" || field->name() == "prefix" || field->name() == "lease") {
                names.push_back(part.GetReflection()->GetString(part, field));
            }
        }
    }
    return names;
}

// The command as its client sent it, without the leader's mark that all stores together are full.
std::string_view as_sent(std::string_view command) {
    std::string mark;
    fsm::append_cluster_full(mark);
    server::v1::Command parsed;
    if (command.ends_with(mark) && parsed.ParseFromString(std::string(command)) &&
        parsed.is_cluster_full()) {
        command.remove_suffix(mark.size());
    }
    return command;
}

}  // namespace

std::uint64_t digest_of(const fsm::Event& event) {
    std::uint64_t digest = hash_of(event.name);
    for (const std::uint64_t word :
         {static_cast<std::uint64_t>(event.kind), std::uint64_t{event.expired}, event.at_index,
          std::uint64_t{event.at_position}, digest_of(event.value), digest_of(event.prev_value),
          std::uint64_t{event.value.marks.bits()}}) {
        digest = mix(digest ^ word);
    }
    return digest;
}

std::uint64_t digest_of(const fsm::Output& output, std::span<const fsm::Event> events) {
    std::uint64_t digest = 0;
    for (const std::uint64_t word :
         {static_cast<std::uint64_t>(output.status), static_cast<std::uint64_t>(output.kind),
          std::uint64_t{output.created}, output.index, digest_of(output.value),
          digest_of(output.prev_value), std::uint64_t{output.replayed},
          output.first_applied_index}) {
        digest = mix(digest ^ word);
    }
    for (const fsm::Event& event : events) {
        digest = mix(digest ^ digest_of(event) ^ std::uint64_t{event.last_of_index});
    }
    return digest;
}

const Reference::Committed& Reference::at(raft::Index index) const {
    const auto after = std::ranges::upper_bound(
        log_, index, {}, [](const Committed& each) { return each.entry.index; });
    require(after != log_.begin() && index <= last_index(), "entry ", index, " isn't committed");
    return *std::prev(after);
}

void Reference::append(const raft::Entry& entry, std::int64_t proposed_ns, std::int64_t now_ns,
                       raft::Term seen_term) {
    advance_to(entry.index);
    require(log_.empty() || entry.stamp_ns >= log_.back().stamp_ns, "log time went back at ",
            entry.index);
    require(log_.empty() || entry.term >= log_.back().term, "terms go back at ", entry.index);
    apply(entry, now_ns, seen_term);
    log_.back().proposed_ns = proposed_ns;
}

void Reference::apply(const raft::Entry& entry, std::int64_t now_ns, raft::Term seen_term) {
    const bool command = entry.kind == raft::EntryKind::command;
    std::vector<fsm::Event> events;
    Committed committed{entry.term,
                        digest_of(entry),
                        hash_of(as_sent(entry.payload.view())),
                        entry.stamp_ns,
                        now_ns,
                        {},
                        0,
                        seen_term};
    const fsm::Limits limits_before = machine_.limits();
    const std::uint64_t data_bytes_before = machine_.values().usage().bytes;
    committed.output = server::apply_entry(entry, machine_, events);
    committed.outcome = digest_of(committed.output, events);
    check_against_model(entry, committed.output, events);
    check_limits(limits_before, data_bytes_before);
    require(!is_suspended() || events.empty(), "entry ", entry.index, " changes a suspended store");
    committed.is_suspended = is_suspended();
    committed.entry = entry;
    committed.catalog = machine_.catalog();
    committed.version = machine_.version();
    committed.time_ns = model_.time_ns;
    committed.data_bytes_max = model_.limits.data_bytes_max;
    committed.forgot_versions = has_model_of_versions() && model_.forgotten_versions > 0;
    if (entry.kind == raft::EntryKind::configuration) {
        require(raft::decode_configuration(entry.payload.view(), configuration_),
                "a configuration that can't be read was committed at ", entry.index);
    }
    if (command && !is_barred(committed.output)) {
        ++times_committed_[committed.payload_hash];
        const bool refused = committed.output.status == fsm::Status::idempotency_mismatch ||
                             is_refused(committed.output) || is_full(committed.output);
        times_done_[committed.payload_hash] += committed.output.replayed || refused ? 0 : 1;
    }
    if (committed.output.replayed) {
        trace_.sometimes("idempotent replay");
        const raft::Index first = committed.output.first_applied_index;
        require(first < entry.index && !at(first).output.replayed &&
                    at(first).payload_hash == committed.payload_hash,
                "entry ", entry.index, " replays ", first, ", which isn't the same request");
    }
    log_.push_back(std::move(committed));
    if (is_digest_due(entry.index)) {
        digests_[entry.index] = machine_.digest();
    }
    for (fsm::Event& event : events) {
        take(event, entry.stamp_ns, now_ns);
        events_.push_back(std::move(event));
    }
    if (command) {
        take_command(entry, log_.back().output);
    }
}

void Reference::restart_leases(std::int64_t stamp_ns) {
    for (const auto& [lease, deadline_ns] : model_.restart_leases(stamp_ns)) {
        etcd_.set_deadline(lease, deadline_ns);
        trace_.sometimes("etcd lease restarted");
    }
}

void Reference::check_against_model(const raft::Entry& entry, const fsm::Output& output,
                                    const std::vector<fsm::Event>& events) {
    using fsm::test::text;
    using fsm::test::texts;
    const std::string_view command =
        entry.kind == raft::EntryKind::command ? entry.payload.view() : std::string_view();
    const std::size_t forgotten_results = model_.results.forgotten();
    fsm::test::Circumstances circumstances = circumstances_of(command, output);
    if (std::ranges::any_of(model_.values, [this](const auto& each) {
            return each.second.deadline_ns != 0 && each.second.deadline_ns <= model_.time_ns;
        })) {
        trace_.sometimes("values overdue after a resume");
        std::vector<std::string>& expired = circumstances.backlog.emplace();
        for (const fsm::Event& event : events) {
            if (event.expired) {
                expired.push_back(event.name);
            }
        }
    }
    if (entry.kind == raft::EntryKind::no_op) {
        restart_leases(entry.stamp_ns);
    }
    std::optional<fsm::test::EtcdOutcome> etcd;
    server::v1::Command parsed;
    if (parsed.ParseFromArray(command.data(), static_cast<int>(command.size())) &&
        parsed.has_etcd()) {
        circumstances.etcd =
            &etcd.emplace(etcd_.predict(parsed.etcd(), entry.index, entry.stamp_ns));
    }
    const std::string expected = model_.apply(entry.index, entry.stamp_ns, command, circumstances);
    const bool is_about_tokens = output.kind == fsm::Output::Kind::tokens || parsed.has_users();
    // StoreOperator checks the answers about stores.
    require(
        is_about_tokens || parsed.has_store() || parsed.has_freeze() || text(output) == expected,
        "entry ", entry.index, " ended with ", text(output), " instead of ", expected);
    require(texts(events) == model_.events, "entry ", entry.index, " has other events");
    check_against_etcd_model(etcd, output, events);
    for (const fsm::Event& event : events) {
        require(!has_model_of_versions() ||
                    texts(machine_.versions(event.name)) == model_.versions(event.name),
                event.name, " has another history at ", entry.index);
    }
    if (output.kind == fsm::Output::Kind::transaction && output.status == fsm::Status::ok) {
        trace_.sometimes(events.size() > 1 ? "several names changed at once" : "transaction");
    }
    if (is_full(output)) {
        trace_.sometimes(output.status == fsm::Status::store_full ? "write refused, store full"
                                                                  : "write refused, grant full");
    }
    if (model_.results.forgotten() > forgotten_results) {
        trace_.sometimes("idempotency results forgotten");
    }
    const bool has_put = !events.empty() && events.back().kind != fsm::Event::Kind::deleted;
    if (has_put && model_.usage("").bytes > model_.limits.data_bytes_max) {
        trace_.sometimes("value replaced beyond the limit");
    }
}

void Reference::check_against_etcd_model(const std::optional<fsm::test::EtcdOutcome>& expected,
                                         const fsm::Output& output,
                                         const std::vector<fsm::Event>& events) {
    using fsm::test::change_texts;
    const raft::Index index = machine_.applied_index();
    std::vector<fsm::test::ModelChange> changes;
    if (expected && output.status == fsm::Status::ok) {
        require(*output.value->bytes == expected->output.SerializeAsString() &&
                    output.index == expected->revision,
                "entry ", index, " has another result for etcd's client");
        etcd_.take(*expected, index);
        changes = expected->changes;
        trace_.sometimes(expected->output.has_txn()   ? "etcd transaction"
                         : !expected->renewed.empty() ? "etcd lease renewed"
                                                      : "other etcd command");
    } else {
        changes = etcd_.follow(events, index, machine_.version());
    }
    require(change_texts(events) == change_texts(changes), "entry ", index,
            " has other versions or create revisions");
    require(machine_.revision() == etcd_.revision_at(index) &&
                machine_.compact_index() == etcd_.compact_index_at(index),
            "another revision or compaction at ", index);
}

fsm::test::Circumstances Reference::circumstances_of(std::string_view command,
                                                     const fsm::Output& output) const {
    fsm::test::Circumstances circumstances{.is_refused = is_refused(output) || is_barred(output),
                                           .is_suspended = is_suspended()};
    for (const std::optional<fsm::Value>& value : {output.value, output.prev_value}) {
        circumstances.result_bytes +=
            value ? value->bytes.size() + value->lease.or_empty().size() : 0;
    }
    server::v1::Command parsed;
    const bool is_valid = parsed.ParseFromArray(command.data(), static_cast<int>(command.size()));
    if (const auto found = rights_.find(parsed.sender()); is_valid && found != rights_.end()) {
        const Right& right = found->second;
        circumstances.token_id = found->first;
        circumstances.token_name = right.name;
        circumstances.grant_prefix = right.prefix;
        circumstances.grant_bytes_max = right.max_bytes == 0 ? fsm::Limits::none : right.max_bytes;
    } else if (const auto* const owner = users_.current().owner_of(parsed.sender())) {
        circumstances.token_id = owner->second.id;
        circumstances.token_name = owner->first;
    }
    return circumstances;
}

void Reference::check_limits(const fsm::Limits& limits, std::uint64_t data_bytes) {
    const raft::Index index = machine_.applied_index();
    require(machine_.limits() == model_.limits, "other limits at ", index);
    for (const char* const prefix : {"", "even/", "odd/"}) {
        require(machine_.values().usage_of_prefix(prefix) == model_.usage(prefix),
                "another usage of \"", prefix, "\" at ", index);
    }
    require(model_.usage("").bytes <= std::max(data_bytes, limits.data_bytes_max), "entry ", index,
            " grows the data beyond the limit");
    require(!has_model_of_versions() || machine_.sizes().versions_bytes == model_.past.bytes(),
            "the earlier versions at ", index, " take ", machine_.sizes().versions_bytes,
            " bytes instead of ", model_.past.bytes());
    require(machine_.kept().outcomes().size() == model_.results.size(),
            "another number of idempotency results at ", index);
    if (has_model_of_versions() && model_.forgotten_versions > 0) {
        trace_.sometimes("versions forgotten");
        for (const auto& [name, versions] : versions_) {
            require(fsm::test::texts(machine_.versions(name)) == model_.versions(name), name,
                    " keeps other versions at ", index);
        }
    }
    if (model_.limits.data_bytes_max != limits.data_bytes_max &&
        limits.data_bytes_max != fsm::Limits::none) {
        trace_.sometimes(model_.limits.data_bytes_max < limits.data_bytes_max ? "limit lowered"
                                                                              : "limit raised");
    }
}

void Reference::take(const fsm::Event& event, std::int64_t stamp_ns, std::int64_t now_ns) {
    if (event.only_adds_ttl()) {
        return;  // take_touch() adds the version
    }
    std::optional<fsm::Value> value;
    if (event.kind != fsm::Event::Kind::deleted) {
        value = event.value;
    }
    versions_[event.name].push_back({event.at_index, value, event.attribution.counted_bytes()});
    if (!event.expired) {
        return;
    }
    trace_.sometimes("value expired");
    if (fsm::is_reserved(event.name)) {
        return;  // the clients know what they were promised
    }
    const std::int64_t deadline_ns = event.value.deadline_ns;
    if (deadline_ns == 0 || deadline_ns > stamp_ns) {  // the model knows that its lease expired
        trace_.sometimes("value expired with its lease");
        return;
    }
    auto asked = asked_ns_.find(at(event.value.index).payload_hash);
    asked = asked != asked_ns_.end() ? asked : asked_ns_.find(hash_of(*event.value.bytes));
    require(asked != asked_ns_.end(), "nobody asked for a value that expired");
    const std::int64_t ttl_ns = deadline_ns - at(event.value.index).stamp_ns;
    require(now_ns - asked->second >= ttl_ns / 1000 * (1000 - drift_per_mille_) - 1 * ms,
            event.name, " with a ttl of ", ttl_ns, " ns was gone after ", now_ns - asked->second);
}

// Read from the bytes anew: what the state machine made of them is what is to be judged.
void Reference::take_command(const raft::Entry& entry, const fsm::Output& output) {
    server::v1::Command command;
    const std::string_view bytes = entry.payload.view();
    require(command.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())),
            "a command that can't be read was committed at ", entry.index);
    check_freeze(command, output);
    check_suspension(command, output);
    if (is_barred(output)) {
        return;
    }
    if (command.has_tokens() && output.status == fsm::Status::ok) {
        take_tokens(command.tokens(), entry);
    }
    if (command.has_users()) {
        take_users(command, output);
    }
    if (command.has_evict()) {
        trace_.sometimes("store gave way to others");
    }
    if (command.has_forget() && output.status == fsm::Status::ok) {
        forgotten_.emplace(entry.index, std::max(forgotten_at(entry.index), command.forget()));
        for (const auto& [index, kept] : machine_.kept().outcomes()) {
            if (index <= command.forget() && model_.results.find(kept.key) != nullptr &&
                kept.output.value_bytes() < at(index).output.value_bytes()) {
                fsm::Output erased = kept.output;
                erased.replayed = false;
                model_.results.replace(index, fsm::test::text(erased),
                                       circumstances_of({}, erased).result_bytes);
            }
        }
    }
    if (command.has_value()) {
        check_access(command, entry, output);
        take_keyed(command.value(), entry, output);
    }
    if (command.has_etcd()) {
        check_access(command, entry, output);
    }
    if (command.has_transaction() && output.status != fsm::Status::invalid) {
        check_access(command, entry, output);
        take_keyed(command.transaction(), entry, output);
        if (output.status == fsm::Status::ok && !output.replayed) {
            take_touch(command.transaction(), entry.index);
        }
    }
}

void Reference::check_freeze(const server::v1::Command& command, const fsm::Output& output) {
    if (!command.has_freeze()) {
        const raft::Index reservation = command.tokens().reservation();
        const bool is_internal = command.has_clock() || command.has_version() ||
                                 command.has_evict() ||
                                 command.command_case() == server::v1::Command::COMMAND_NOT_SET;
        const bool must_refuse =
            (successor_ != 0 && !is_internal) || (reservation != 0 && reservation <= fenced_index_);
        require(must_refuse == (output.status == fsm::Status::frozen), "entry ", last_index(),
                must_refuse ? " passes a freeze or a fence" : " is refused without a freeze");
        if (must_refuse) {
            trace_.sometimes("write refused, frozen");
        }
        return;
    }
    const server::v1::FreezeCommand& change = command.freeze();
    if (change.has_fence()) {
        fenced_index_ = std::max(fenced_index_, change.fence());
        trace_.sometimes("reservation fenced");
    } else if (change.has_thaw() && change.thaw() == successor_) {
        successor_ = 0;
        trace_.sometimes("store thawed");
    } else if (change.has_freeze() && output.status == fsm::Status::ok &&
               change.freeze() != successor_) {
        require(successor_ == 0 && (!change.only_if_empty() || model_.usage("").values == 0),
                "entry ", last_index(), " freezes a store that is frozen or has values");
        successor_ = change.freeze();
    }
}

void Reference::check_suspension(const server::v1::Command& command, const fsm::Output& output) {
    const bool is_write = command.has_value() || command.has_transaction() || command.has_etcd() ||
                          command.has_forget() || command.tokens().create_size() > 0 ||
                          is_stopped_by_suspension(command.users());
    const bool must_refuse = is_suspended() && is_write && output.status != fsm::Status::frozen;
    require(must_refuse == (output.status == fsm::Status::suspended), "entry ", last_index(),
            must_refuse ? " passes a suspension" : " is refused without a suspension");
    if (!command.freeze().has_set_suspension() || output.status != fsm::Status::ok) {
        return;
    }
    Committed& last = log_.back();
    const bool suspends = command.freeze().set_suspension().is_suspended();
    if (last.is_suspended && !suspends) {
        restart_leases(last.stamp_ns);
        last.time_ns = model_.time_ns = std::max(model_.time_ns, last.stamp_ns);
        trace_.sometimes("store resumed");
    }
    last.is_suspended = suspends;
}

// A new deadline for the same value.
void Reference::take_touch(const server::v1::TransactionCommand& command, raft::Index index) {
    for (const auto& operation : command.transaction().operations()) {
        if (operation.has_touch()) {
            const std::string& name = operation.touch().name();
            versions_[name].push_back({index, *machine_.get(name)});
        }
    }
}

void Reference::take_tokens(const server::v1::TokenCommand& command, const raft::Entry& entry) {
    for (const server::v1::Token& token : command.create()) {
        const std::int64_t ttl_ns = token.deadline_ns();
        rights_.try_emplace(token.id(),
                            Right{.name = token.name(),
                                  .prefix = token.grants(0).prefix(),
                                  .max_bytes = token.grants(0).max_bytes(),
                                  .deadline_ns = ttl_ns == 0 ? 0 : entry.stamp_ns + ttl_ns,
                                  .created_at = entry.index});
        first_token_at_ = std::min(first_token_at_, entry.index);
    }
    if (const auto revoked = rights_.find(command.revoke()); revoked != rights_.end()) {
        revoked->second.revoked_at = std::min(revoked->second.revoked_at, entry.index);
    }
}

fsm::Status Reference::access_at(const server::v1::Command& command, raft::Index index) const {
    // In other stores than the default one, the cluster's administrators write without a token.
    if (origin_index_ != 0 && index != 0 ? command.sender() == 0 : index < first_token_at_) {
        return fsm::Status::ok;
    }
    const auto found = rights_.find(command.sender());
    if (found == rights_.end()) {
        return users_.at(index).access_of(command);
    }
    const Right& right = found->second;
    if (index < right.created_at || index >= right.revoked_at ||
        (right.deadline_ns != 0 && right.deadline_ns <= at(index).time_ns)) {
        return fsm::Status::unauthorized;
    }
    const auto is_allowed = [&](const std::string& name) { return name.starts_with(right.prefix); };
    return std::ranges::all_of(names_in(command), is_allowed) ? fsm::Status::ok
                                                              : fsm::Status::forbidden;
}

// A write with a token that was revoked, has expired or is for other names does nothing, and only
// such a write is refused.
void Reference::check_access(const server::v1::Command& command, const raft::Entry& entry,
                             const fsm::Output& output) const {
    const fsm::Status expected = access_at(command, entry.index);
    require((is_refused(output) ? output.status : fsm::Status::ok) == expected, "the write at ",
            entry.index, " with token ", command.sender(), " ended with status ",
            static_cast<int>(output.status));
    if (users_.has_had(command.sender())) {
        count_write_of_user(command, expected);
    } else if (expected != fsm::Status::ok) {
        trace_.sometimes("write refused, token");
    }
}

template <typename Command>
void Reference::take_keyed(const Command& command, const raft::Entry& entry,
                           const fsm::Output& output) {
    if (command.idempotency_key().empty() || output.status == fsm::Status::invalid ||
        is_refused(output) || is_full(output)) {
        return;
    }
    checker::KeyedCommand keyed;
    keyed.index = entry.index;
    keyed.time_ns = entry.stamp_ns;
    // A key that had to make room is free again. The model has checked that it was its turn.
    keyed.key =
        command.idempotency_key() + std::string(times_forgotten(command.idempotency_key()), '\'');
    keyed.fingerprint = command.idempotency_fingerprint();
    if (output.status == fsm::Status::idempotency_mismatch) {
        keyed.result = checker::KeyedCommand::Result::mismatch;
        trace_.sometimes("idempotency key refused");
    } else if (output.replayed) {
        keyed.result = checker::KeyedCommand::Result::replayed;
        keyed.first_index = output.first_applied_index;
    }
    fsm::Output answer = output;
    if (output.replayed && output.first_applied_index <= forgotten_at(entry.index)) {
        answer.value = at(output.first_applied_index).output.value;  // they may have been erased
        answer.prev_value = at(output.first_applied_index).output.prev_value;
    }
    answer.replayed = false;
    answer.first_applied_index = 0;
    keyed.outcome = digest_of(answer, {});
    keyed_.push_back(std::move(keyed));
}

std::uint64_t Reference::digest_at(raft::Index index) const {
    const auto found = digests_.find(index);
    return found == digests_.end() ? machine_.digest() : found->second;
}

const fsm::Value* Reference::value_at(const std::string& name, raft::Index index) const {
    // versions_ lacks the renewals of etcd's leases, which are never overdue.
    const auto is_overdue = [&](const std::string& each) {
        const fsm::Value* const found = fsm::is_reserved(each) ? nullptr : stored_at(each, index);
        return found != nullptr && found->deadline_ns != 0 &&
               found->deadline_ns <= at(index).time_ns;
    };
    const fsm::Value* const value = stored_at(name, index);
    return value == nullptr || is_overdue(name) || is_overdue(std::string(value->lease.or_empty()))
               ? nullptr
               : value;
}

const fsm::Value* Reference::stored_at(const std::string& name, raft::Index index) const {
    const auto found = versions_.find(name);
    if (found == versions_.end()) {
        return nullptr;
    }
    const std::vector<Version>& all = found->second;
    const auto after =
        std::upper_bound(all.begin(), all.end(), index,
                         [](raft::Index i, const Version& version) { return i < version.index; });
    return after == all.begin() || !std::prev(after)->value ? nullptr : &*std::prev(after)->value;
}

std::vector<std::string> Reference::names_at(const std::string& prefix, raft::Index index) const {
    std::vector<std::string> names;
    for (const auto& [name, versions] : versions_) {
        if (name.starts_with(prefix) && value_at(name, index) != nullptr) {
            names.push_back(name);
        }
    }
    return names;
}

fsm::Usage Reference::usage_at(const std::string& prefix, raft::Index index) const {
    fsm::Usage sum;
    for (const auto& [name, versions] : versions_) {
        if (const fsm::Value* const value =
                name.starts_with(prefix) ? stored_at(name, index) : nullptr) {
            ++sum.values;
            const auto write = std::ranges::find_if(versions, [value](const Version& each) {
                return each.value && each.index == value->index;
            });
            sum.bytes += fsm::test::data_bytes(name, *value->bytes, value->lease.or_empty()) +
                         write->comment_bytes;
        }
    }
    return sum;
}

std::size_t Reference::first_after(const fsm::Cursor& cursor) const {
    const auto found =
        std::partition_point(events_.begin(), events_.end(), [&](const fsm::Event& event) {
            return event.at_index < cursor.index ||
                   (event.at_index == cursor.index && cursor.position != fsm::Cursor::whole_entry &&
                    event.at_position < cursor.position) ||
                   (event.at_index == cursor.index && cursor.position == fsm::Cursor::whole_entry);
        });
    return static_cast<std::size_t>(found - events_.begin());
}

std::size_t Reference::times_done(std::uint64_t payload_hash) const {
    const auto found = times_done_.find(payload_hash);
    return found == times_done_.end() ? 0 : found->second;
}

std::size_t Reference::times_committed(std::uint64_t payload_hash) const {
    const auto found = times_committed_.find(payload_hash);
    return found == times_committed_.end() ? 0 : found->second;
}

}  // namespace cairn::sim
