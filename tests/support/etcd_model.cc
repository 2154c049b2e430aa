#include "tests/support/etcd_model.h"

#include <algorithm>
#include <iomanip>
#include <sstream>
#include <utility>

namespace cairn::fsm::test {

namespace {

using etcdserverpb::Compare;
using etcdserverpb::PutRequest;
using etcdserverpb::RangeRequest;
using etcdserverpb::RequestOp;
using etcdserverpb::ResponseOp;
using etcdserverpb::TxnRequest;
using etcdserverpb::TxnResponse;
using Keys = EtcdModel::Keys;
using Way = std::vector<const RequestOp*>;

constexpr std::string_view leases_prefix = ".etcd-leases/";
constexpr std::int64_t model_second_ns = 1'000'000'000;

bool is_hidden(const std::string& name) {
    return name.starts_with(leases_prefix);
}

mvccpb::KeyValue key_value_of(const std::string& name, const ModelKey& key) {
    mvccpb::KeyValue message;
    message.set_key(name);
    message.set_value(key.bytes);
    message.set_create_revision(static_cast<std::int64_t>(key.create));
    message.set_mod_revision(static_cast<std::int64_t>(key.mod));
    message.set_version(static_cast<std::int64_t>(key.version));
    if (is_hidden(key.lease)) {
        message.set_lease(static_cast<std::int64_t>(
            std::stoull(key.lease.substr(leases_prefix.size()), nullptr, 16)));
    }
    return message;
}

std::vector<mvccpb::KeyValue> found_by(const auto& request, const Keys& keys) {
    std::vector<mvccpb::KeyValue> found;
    for (const auto& [name, key] : keys) {
        if (is_in_range(name, request.key(), request.range_end())) {
            found.push_back(key_value_of(name, key));
        }
    }
    return found;
}

bool is_true(const Compare& compare, const Keys& keys) {
    std::vector<mvccpb::KeyValue> found = found_by(compare, keys);
    if (found.empty() && compare.target() == Compare::VALUE) {
        return false;
    }
    found.resize(std::max<std::size_t>(found.size(), 1));
    return std::ranges::all_of(found, [&compare](const mvccpb::KeyValue& each) {
        const std::strong_ordering orders[] = {each.version() <=> compare.version(),
                                               each.create_revision() <=> compare.create_revision(),
                                               each.mod_revision() <=> compare.mod_revision(),
                                               each.value() <=> compare.value(),
                                               each.lease() <=> compare.lease()};
        const std::strong_ordering order = orders[compare.target()];
        const bool results[] = {std::is_eq(order), std::is_gt(order), std::is_lt(order),
                                std::is_neq(order)};
        return results[compare.result()];
    });
}

void answer_range(const RangeRequest& request, const Keys& keys,
                  etcdserverpb::RangeResponse& response) {
    std::vector<mvccpb::KeyValue> found = found_by(request, keys);
    response.set_count(std::ssize(found));
    const auto is_outside = [](std::int64_t revision, std::int64_t min, std::int64_t max) {
        return revision < min || (max != 0 && revision > max);
    };
    std::erase_if(found, [&](const mvccpb::KeyValue& each) {
        return request.count_only() ||
               is_outside(each.mod_revision(), request.min_mod_revision(),
                          request.max_mod_revision()) ||
               is_outside(each.create_revision(), request.min_create_revision(),
                          request.max_create_revision());
    });
    const auto is_before = [&request](const mvccpb::KeyValue& a, const mvccpb::KeyValue& b) {
        const std::strong_ordering orders[] = {a.key() <=> b.key(), a.version() <=> b.version(),
                                               a.create_revision() <=> b.create_revision(),
                                               a.mod_revision() <=> b.mod_revision(),
                                               a.value() <=> b.value()};
        const std::strong_ordering order = orders[request.sort_target()];
        if (std::is_eq(order)) {
            return a.key() < b.key();
        }
        return request.sort_order() == RangeRequest::DESCEND ? std::is_gt(order)
                                                             : std::is_lt(order);
    };
    std::ranges::sort(found, is_before);
    for (mvccpb::KeyValue& each : found) {
        if (request.limit() > 0 && response.kvs_size() == request.limit()) {
            response.set_more(true);
            return;
        }
        if (request.keys_only()) {
            each.clear_value();
        }
        *response.add_kvs() = std::move(each);
    }
}

// Finds the way that the comparisons choose, and a place for each response.
void walk(const TxnRequest& txn, const Keys& keys, TxnResponse& response, Way& way,
          std::vector<ResponseOp*>& places) {
    response.set_succeeded(std::ranges::all_of(
        txn.compare(), [&keys](const Compare& each) { return is_true(each, keys); }));
    for (const RequestOp& operation : response.succeeded() ? txn.success() : txn.failure()) {
        ResponseOp& place = *response.add_responses();
        if (operation.has_request_txn()) {
            place.mutable_response_txn()->mutable_header();
            walk(operation.request_txn(), keys, *place.mutable_response_txn(), way, places);
        } else {
            way.push_back(&operation);
            places.push_back(&place);
        }
    }
}

// Continues each of these with each way through the transaction.
std::vector<Way> all_ways(const TxnRequest& txn, const std::vector<Way>& beginnings) {
    std::vector<Way> all;
    for (const auto* const branch : {&txn.success(), &txn.failure()}) {
        std::vector<Way> ways = beginnings;
        for (const RequestOp& operation : *branch) {
            if (operation.has_request_txn()) {
                ways = all_ways(operation.request_txn(), ways);
                continue;
            }
            for (Way& way : ways) {
                way.push_back(&operation);
            }
        }
        all.insert(all.end(), ways.begin(), ways.end());
    }
    return all;
}

bool deletes(const RequestOp& operation, const std::string& name) {
    const auto& request = operation.request_delete_range();
    return operation.has_request_delete_range() &&
           is_in_range(name, request.key(), request.range_end());
}

bool writes_a_key_twice(const Way& way) {
    for (const RequestOp* const put : way) {
        const std::string& key = put->request_put().key();
        for (const RequestOp* const other : way) {
            if (put->has_request_put() && other != put &&
                (other->request_put().key() == key || deletes(*other, key))) {
                return true;
            }
        }
    }
    return false;
}

server::v1::EtcdOutput refused(Refusal refusal) {
    server::v1::EtcdOutput output;
    output.set_refusal(static_cast<std::uint32_t>(refusal));
    return output;
}

Refusal revision_refusal(const RangeRequest& range, Index revision, Index compact_index) {
    return range.revision() <= 0                            ? Refusal::none
           : std::cmp_greater(range.revision(), revision)   ? Refusal::future_revision
           : std::cmp_less(range.revision(), compact_index) ? Refusal::compacted
                                                            : Refusal::none;
}

// One command, on a copy of the keys.
class ModelCommand {
 public:
    ModelCommand(Keys keys, Index index, std::int64_t stamp_ns, EtcdOutcome& outcome)
        : keys_(std::move(keys)), index_(index), stamp_ns_(stamp_ns), outcome_(outcome) {}

    // Changes nothing if it returns a refusal.
    Refusal run(const server::v1::EtcdCommand& command) {
        if (command.has_txn()) {
            return run(command.txn());
        }
        if (command.has_compact()) {
            return compact(command.compact());
        }
        const std::string name = name_of_lease(command.grant_lease().id() + command.renew_lease() +
                                               command.revoke_lease());
        if (command.has_grant_lease()) {
            return grant(name, std::max<std::int64_t>(command.grant_lease().ttl_s(), 2));
        }
        const auto lease = keys_.find(name);
        if (lease == keys_.end() ||
            (command.has_renew_lease() && lease->second.deadline_ns <= stamp_ns_)) {
            return Refusal::lease_not_found;
        }
        if (command.has_revoke_lease()) {
            remove(name);
        } else {
            outcome_.output.set_ttl_s(std::stoll(lease->second.bytes));
            outcome_.renewed = name;
            outcome_.renewed_until_ns = stamp_ns_ + outcome_.output.ttl_s() * model_second_ns;
        }
        return Refusal::none;
    }

 private:
    Refusal grant(const std::string& name, std::int64_t ttl_s) {
        if (keys_.contains(name)) {
            return Refusal::lease_exists;
        }
        outcome_.output.set_ttl_s(ttl_s);
        write(name,
              {.bytes = std::to_string(ttl_s), .deadline_ns = stamp_ns_ + ttl_s * model_second_ns});
        return Refusal::none;
    }

    Refusal compact(std::int64_t revision) {
        if (std::cmp_greater(revision, outcome_.revision)) {
            return Refusal::future_revision;
        }
        if (std::cmp_less_equal(revision, outcome_.compact_index) &&
            (revision != 0 || outcome_.compact_index != 0)) {
            return Refusal::compacted;
        }
        outcome_.compact_index = static_cast<Index>(revision);
        return Refusal::none;
    }

    Refusal run(const TxnRequest& txn) {
        if (std::ranges::any_of(all_ways(txn, {Way()}), writes_a_key_twice)) {
            return Refusal::duplicate_key;
        }
        Way way;
        std::vector<ResponseOp*> places;
        walk(txn, keys_, *outcome_.output.mutable_txn(), way, places);
        for (const Refusal refusal :
             {missing_for_puts(way, txn.compare().empty() && way.size() == 1),
              unreadable_revision(way), impossible_tie(way)}) {
            if (refusal != Refusal::none) {
                return refusal;
            }
        }
        const Keys before = keys_;
        for (std::size_t i = 0; i < way.size(); ++i) {
            etcdserverpb::ResponseHeader& header = carry_out(*way[i], before, *places[i]);
            header.set_revision(static_cast<std::int64_t>(outcome_.revision));
        }
        return Refusal::none;
    }

    Refusal missing_for_puts(const Way& way, bool is_single_put) const {
        for (const RequestOp* const operation : way) {
            const PutRequest& put = operation->request_put();
            const bool lacks_lease =
                put.lease() != 0 && !keys_.contains(name_of_lease(put.lease()));
            const bool lacks_key =
                (put.ignore_value() || put.ignore_lease()) && !keys_.contains(put.key());
            if (lacks_key && !(lacks_lease && is_single_put)) {
                return Refusal::key_not_found;
            }
            if (lacks_lease) {
                return Refusal::lease_not_found;
            }
        }
        return Refusal::none;
    }

    Refusal unreadable_revision(const Way& way) const {
        bool has_written = false;
        for (const RequestOp* const operation : way) {
            const RangeRequest& range = operation->request_range();
            const Refusal refusal =
                revision_refusal(range, outcome_.revision, outcome_.compact_index);
            if (refusal != Refusal::none) {
                return refusal;
            }
            if (range.revision() > 0 &&
                (has_written || std::cmp_not_equal(range.revision(), outcome_.revision))) {
                return Refusal::writes_and_reads_past;
            }
            has_written = has_written || !operation->has_request_range();
        }
        return Refusal::none;
    }

    // These come only with the named leases of the HTTP API.
    Refusal impossible_tie(const Way& way) const {
        for (auto operation = way.begin(); operation != way.end(); ++operation) {
            const PutRequest& put = (*operation)->request_put();
            if (put.lease() != 0 && !tied_to(put.key()).empty()) {
                return Refusal::lease_tied;
            }
            const auto deletes_its_lease = [&](const RequestOp* earlier) {
                return keys_.contains(put.key()) && deletes(*earlier, keys_.at(put.key()).lease);
            };
            if (put.ignore_lease() && std::any_of(way.begin(), operation, deletes_its_lease)) {
                return Refusal::key_not_found;
            }
        }
        return Refusal::none;
    }

    etcdserverpb::ResponseHeader& carry_out(const RequestOp& operation, const Keys& before,
                                            ResponseOp& place) {
        if (operation.has_request_range()) {
            answer_range(operation.request_range(), keys_, *place.mutable_response_range());
            return *place.mutable_response_range()->mutable_header();
        }
        if (operation.has_request_delete_range()) {
            auto& response = *place.mutable_response_delete_range();
            delete_range(operation.request_delete_range(), response);
            return *response.mutable_header();
        }
        const PutRequest& put = operation.request_put();
        auto& response = *place.mutable_response_put();
        if (put.prev_kv() && keys_.contains(put.key())) {
            *response.mutable_prev_kv() = key_value_of(put.key(), keys_.at(put.key()));
        }
        write(put.key(), {.bytes = put.ignore_value() ? before.at(put.key()).bytes : put.value(),
                          .lease = put.ignore_lease() ? keys_.at(put.key()).lease
                                   : put.lease() != 0 ? name_of_lease(put.lease())
                                                      : ""});
        outcome_.changes.back().keeps_expiry = put.ignore_lease();
        return *response.mutable_header();
    }

    void delete_range(const etcdserverpb::DeleteRangeRequest& request,
                      etcdserverpb::DeleteRangeResponse& response) {
        for (const mvccpb::KeyValue& each : found_by(request, keys_)) {
            response.set_deleted(response.deleted() + 1);
            if (request.prev_kv()) {
                *response.add_prev_kvs() = each;
            }
            if (keys_.contains(each.key())) {  // else it ended with its lease
                remove(each.key());
            }
        }
    }

    std::vector<std::string> tied_to(const std::string& lease) const {
        std::vector<std::string> names;
        for (const auto& [name, key] : keys_) {
            if (key.lease == lease) {
                names.push_back(name);
            }
        }
        return names;
    }

    void write(const std::string& name, ModelKey key) {
        std::optional<ModelKey> before;
        if (keys_.contains(name)) {
            before = keys_.at(name);
        }
        key.create = before ? before->create : index_;
        key.mod = index_;
        key.version = before ? before->version + 1 : 1;
        keys_[name] = key;
        note({index_, name, std::move(before), std::move(key)});
    }

    void remove(const std::string& name) {
        note({index_, name, std::move(keys_.extract(name).mapped()), std::nullopt});
        for (const std::string& tied : tied_to(name)) {
            remove(tied);
        }
    }

    void note(ModelChange change) {
        outcome_.revision = is_hidden(change.name) ? outcome_.revision : index_;
        outcome_.changes.push_back(std::move(change));
    }

    Keys keys_;
    const Index index_;
    const std::int64_t stamp_ns_;
    EtcdOutcome& outcome_;
};

ModelKey model_key_of(const Value& value) {
    return {std::string(*value.bytes),           value.create_index(), value.index, value.version(),
            std::string(value.lease.or_empty()), value.deadline_ns};
}

std::string key_text(const std::optional<ModelKey>& key) {
    return !key ? "nothing"
                : key->bytes + " created " + std::to_string(key->create) + " modified " +
                      std::to_string(key->mod) + " version " + std::to_string(key->version) +
                      " with " + key->lease;
}

// Of the ranges on the way that `response` has taken, in order.
void fill_ranges(const TxnRequest& txn, TxnResponse& response,
                 std::vector<RangeResult>::iterator& result) {
    const auto& branch = response.succeeded() ? txn.success() : txn.failure();
    for (int i = 0; i < branch.size(); ++i) {
        ResponseOp& place = *response.mutable_responses(i);
        if (branch[i].has_request_txn()) {
            fill_ranges(branch[i].request_txn(), *place.mutable_response_txn(), result);
        } else {
            encode_range(branch[i].request_range(), std::move(*result++),
                         *place.mutable_response_range());
        }
    }
}

}  // namespace

std::string name_of_lease(std::int64_t id) {
    std::ostringstream name;
    name << leases_prefix << std::hex << std::setw(16) << std::setfill('0') << id;
    return name.str();
}

bool is_in_range(const std::string& name, const std::string& key, const std::string& range_end) {
    const bool is_before_end = range_end == std::string_view("\0", 1) || name < range_end;
    return !is_hidden(name) && (range_end.empty() ? name == key : name >= key && is_before_end);
}

EtcdOutcome EtcdModel::predict(const server::v1::EtcdCommand& command, Index index,
                               std::int64_t stamp_ns) const {
    EtcdOutcome outcome{{}, revision_at(index), compact_index_at(index)};
    const Refusal refusal = ModelCommand(keys_, index, stamp_ns, outcome).run(command);
    if (refusal != Refusal::none) {
        outcome.output = refused(refusal);
    }
    return outcome;
}

void EtcdModel::take(const EtcdOutcome& outcome, Index index) {
    for (const ModelChange& change : outcome.changes) {
        add(change);
    }
    if (!outcome.renewed.empty()) {
        keys_.at(outcome.renewed).deadline_ns = outcome.renewed_until_ns;
    }
    compact_indexes_[index] = outcome.compact_index;
}

std::vector<ModelChange> EtcdModel::follow(std::span<const Event> events, Index index,
                                           Version version) {
    std::vector<ModelChange> changes;
    for (const Event& event : events) {
        if (event.only_adds_ttl()) {
            continue;
        }
        ModelChange& change = changes.emplace_back(ModelChange{index, event.name, {}, {}});
        if (keys_.contains(event.name)) {
            change.before = keys_.at(event.name);
        }
        if (event.kind != Event::Kind::deleted) {
            const bool counts = change.before && raised_at_ != 0;
            change.after = model_key_of(event.value);
            change.after->create = counts ? change.before->create : index;
            change.after->mod = index;
            change.after->version = counts ? change.before->version + 1 : 1;
        }
        add(change);
    }
    raised_at_ = raised_at_ == 0 && version >= etcd_version ? index : raised_at_;
    return changes;
}

void EtcdModel::add(const ModelChange& change) {
    changes_.push_back(change);
    if (change.after) {
        keys_[change.name] = *change.after;
    } else {
        keys_.erase(change.name);
    }
}

server::v1::EtcdOutput EtcdModel::read(const TxnRequest& txn, Index index) const {
    server::v1::EtcdOutput output;
    Way way;
    std::vector<ResponseOp*> places;
    walk(txn, keys_at(index), *output.mutable_txn(), way, places);
    for (std::size_t i = 0; i < way.size(); ++i) {
        const RangeRequest& range = way[i]->request_range();
        const Refusal refusal =
            revision_refusal(range, revision_at(index), compact_index_at(index));
        if (refusal != Refusal::none) {
            return refused(refusal);
        }
        answer_range(range,
                     keys_at(range.revision() > 0 ? static_cast<Index>(range.revision()) : index),
                     *places[i]->mutable_response_range());
    }
    return output;
}

Keys EtcdModel::keys_at(Index index) const {
    Keys keys = keys_;
    for (auto change = changes_.rbegin(); change != changes_.rend() && change->index > index;
         ++change) {
        if (change->before) {
            keys[change->name] = *change->before;
        } else {
            keys.erase(change->name);
        }
    }
    return keys;
}

Index EtcdModel::revision_at(Index index) const {
    if (raised_at_ == 0 || index < raised_at_) {
        return 0;
    }
    const auto last = std::find_if(changes_.rbegin(), changes_.rend(), [&](const auto& change) {
        return change.index <= index && !is_hidden(change.name);
    });
    return std::max({raised_at_, *std::prev(empty_revisions_.upper_bound(index)),
                     last == changes_.rend() ? 0 : last->index});
}

Index EtcdModel::compact_index_at(Index index) const {
    return std::prev(compact_indexes_.upper_bound(index))->second;
}

std::vector<std::string> change_texts(std::span<const ModelChange> changes) {
    std::vector<std::string> lines;
    for (const ModelChange& change : changes) {
        lines.push_back(std::to_string(change.index) + " " + change.name + ": " +
                        key_text(change.after) + " was " + key_text(change.before));
    }
    return lines;
}

std::vector<std::string> change_texts(std::span<const Event> events) {
    std::vector<ModelChange> changes;
    for (const Event& event : events) {
        if (event.only_adds_ttl()) {
            continue;
        }
        ModelChange& change = changes.emplace_back(ModelChange{event.at_index, event.name, {}, {}});
        (event.kind == Event::Kind::deleted ? change.before : change.after) =
            model_key_of(event.value);
        if (event.prev_value) {
            change.before = model_key_of(*event.prev_value);
        }
    }
    return change_texts(changes);
}

server::v1::EtcdOutput output_of(const TxnRequest& txn, TxnReading reading) {
    server::v1::EtcdOutput output = refused(reading.refusal);
    if (reading.refusal == Refusal::none) {
        lay_out(txn, reading.successes, *output.mutable_txn());
        auto result = reading.ranges.begin();
        fill_ranges(txn, *output.mutable_txn(), result);
    }
    return output;
}

}  // namespace cairn::fsm::test
