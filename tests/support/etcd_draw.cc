#include "tests/support/etcd_draw.h"

#include <iterator>
#include <utility>

namespace cairn::fsm::test {

namespace {

class TxnDraw {
 public:
    TxnDraw(const EtcdDraw& draw, bool writes) : draw_(draw), writes_(writes) {}

    void fill(etcdserverpb::TxnRequest& txn, int depth = 0) {
        const std::uint64_t compares = one_in(3) ? 0 : 1 + draw_.below(4) / 3;
        for (std::uint64_t i = 0; i < compares; ++i) {
            fill(*txn.add_compare());
        }
        for (auto* const branch : {txn.mutable_success(), txn.mutable_failure()}) {
            for (std::uint64_t left = 1 + draw_.below(3); left > 0 && parts_left_ > 0; --left) {
                --parts_left_;
                fill(*branch->Add(), depth);
            }
        }
    }

 private:
    bool one_in(std::uint64_t count) const { return draw_.below(count) == 0; }
    const std::string& key() const { return draw_.keys[draw_.below(draw_.keys.size())]; }
    const std::string& bound() const {
        return one_in(2) ? key() : draw_.bounds[draw_.below(draw_.bounds.size())];
    }
    std::int64_t small(std::uint64_t bound) const {
        return static_cast<std::int64_t>(draw_.below(bound));
    }

    void set_range(auto& message, bool is_one) const {
        std::string first = is_one ? key() : bound();
        std::string end = is_one ? "" : one_in(5) ? std::string(1, '\0') : bound();
        if (end > std::string(1, '\0') && end < first && !one_in(10)) {
            std::swap(first, end);
        }
        message.set_key(first);
        message.set_range_end(end);
    }

    void fill(etcdserverpb::Compare& compare) const {
        using etcdserverpb::Compare;
        set_range(compare, !one_in(4));
        compare.set_result(static_cast<Compare::CompareResult>(draw_.below(4)));
        compare.set_target(static_cast<Compare::CompareTarget>(draw_.below(5)));
        const std::int64_t revision = one_in(4) ? 0 : draw_.revision(compare.key());
        if (compare.target() == Compare::VERSION) {
            compare.set_version(small(4));
        } else if (compare.target() == Compare::CREATE) {
            compare.set_create_revision(revision);
        } else if (compare.target() == Compare::MOD) {
            compare.set_mod_revision(revision);
        } else if (compare.target() == Compare::VALUE) {
            compare.set_value(draw_.value());
        } else {
            compare.set_lease(one_in(2) ? 0 : draw_.lease());
        }
    }

    void fill(etcdserverpb::RequestOp& operation, int depth) {
        if (depth < 2 && one_in(8)) {
            fill(*operation.mutable_request_txn(), depth + 1);
        } else if (!writes_ || one_in(3)) {
            fill(*operation.mutable_request_range());
        } else if (one_in(4)) {
            set_range(*operation.mutable_request_delete_range(), !one_in(4));
            operation.mutable_request_delete_range()->set_prev_kv(one_in(2));
        } else {
            fill(*operation.mutable_request_put());
        }
    }

    void fill(etcdserverpb::RangeRequest& range) const {
        using etcdserverpb::RangeRequest;
        set_range(range, one_in(4));
        range.set_revision(one_in(writes_ ? 20 : 3) ? draw_.revision(key()) : 0);
        if (one_in(3)) {
            return;
        }
        range.set_limit(small(4));
        range.set_keys_only(one_in(5));
        range.set_count_only(one_in(10));
        if (one_in(2)) {
            range.set_sort_order(static_cast<RangeRequest::SortOrder>(draw_.below(3)));
            range.set_sort_target(static_cast<RangeRequest::SortTarget>(draw_.below(5)));
        }
        const auto filter = [this] { return one_in(10) ? draw_.revision(key()) : 0; };
        range.set_min_mod_revision(filter());
        range.set_max_mod_revision(filter());
        range.set_min_create_revision(filter());
        range.set_max_create_revision(filter());
    }

    void fill(etcdserverpb::PutRequest& put) const {
        put.set_key(key());
        put.set_prev_kv(one_in(2));
        put.set_ignore_value(draw_.may_ignore_values && one_in(10));
        put.set_ignore_lease(one_in(10));
        put.set_value(put.ignore_value() ? "" : draw_.value());
        put.set_lease(!put.ignore_lease() && one_in(4) ? draw_.lease() : 0);
    }

    const EtcdDraw& draw_;
    const bool writes_;
    int parts_left_ = 6;
};

}  // namespace

server::v1::EtcdCommand EtcdDraw::command() const {
    server::v1::EtcdCommand command;
    const std::uint64_t kind = below(40);
    if (kind < 5) {
        command.mutable_grant_lease()->set_id(lease());
        command.mutable_grant_lease()->set_ttl_s(static_cast<std::int64_t>(below(5)));
    } else if (kind < 7) {
        command.set_renew_lease(lease());
    } else if (kind == 7) {
        command.set_revoke_lease(lease());
    } else if (kind == 8 && below(4) == 0) {
        command.set_compact(revision(keys.front()));
    } else {
        TxnDraw(*this, true).fill(*command.mutable_txn());
    }
    return command;
}

etcdserverpb::TxnRequest EtcdDraw::reading() const {
    etcdserverpb::TxnRequest txn;
    TxnDraw(*this, false).fill(txn);
    return txn;
}

std::int64_t EtcdDraw::lease() const {
    constexpr std::int64_t ids[] = {1, 0x7fff'0000'abcd'0001, -2};
    return ids[below(std::size(ids))];
}

}  // namespace cairn::fsm::test
