#include "server/node/store_admin.h"

#include <algorithm>
#include <utility>

#include <spdlog/fmt/fmt.h>

namespace cairn::server {

void StoreAdmin::submit(const AskedPointer<ConfirmTokens>& asked) {
    catalog_.confirm(
        asked->deadline_ns, [asked = asked](Failure failure, const auto& unconfirmed) mutable {
            answer(asked,
                   failure == Failure::none && !unconfirmed.empty() ? Failure::no_leader : failure);
        });
}

void StoreAdmin::submit(AskedPointer<ListStores> asked) {
    asked->served.consistency = asked->query.read.consistency;
    if (asked->query.read.consistency == Consistency::local) {
        return list(std::move(asked), Failure::none);
    }
    // A store without a leader is listed as such.
    catalog_.confirm(
        asked->deadline_ns,
        [this, asked](Failure failure, const auto& /*unconfirmed*/) { list(asked, failure); });
}

void StoreAdmin::list(AskedPointer<ListStores> asked, Failure failure) const {
    std::vector<StoreStatus>& all = asked->answer;
    all.push_back(status_of(
        stores_, {.id = fsm::default_store_id, .name = std::string(fsm::default_store_name)}));
    for (const auto& [id, entry] : stores_.catalog().stores()) {
        if (entry.is_published()) {
            all.push_back(status_of(stores_, entry));
        }
    }
    std::ranges::sort(all, {}, &StoreStatus::name);
    answer(asked, failure);
}

void StoreAdmin::submit(const AskedPointer<ChangeStore>& asked) {
    catalog_.confirm(asked->deadline_ns, [this, asked = asked](Failure failure,
                                                               const auto& unconfirmed) mutable {
        failure == Failure::none ? change(std::move(asked), unconfirmed) : answer(asked, failure);
    });
}

void StoreAdmin::change(AskedPointer<ChangeStore> asked,
                        const std::set<fsm::StoreId>& unconfirmed) {
    const ChangeStore& query = asked->query;
    const fsm::StoreEntry* const found = stores_.catalog().find(query.name);
    if (found == nullptr) {
        asked->answer = missing_store(query.name);
        return answer(asked);
    }
    fsm::StoreEntry store = *found;
    if (query.remove && !query.force) {
        if (unconfirmed.contains(store.id)) {
            return answer(asked, Failure::no_leader);
        }
        if (const std::uint64_t values = status_of(stores_, store).usage.values; values > 0) {
            asked->answer = {
                StoreOutcome::Refusal::not_empty,
                fmt::format(
                    "The store \"{}\" has {} value{}; to delete it anyway, add ?force=true.",
                    query.name, values, values == 1 ? "" : "s")};
            return answer(asked);
        }
    }
    v1::StoreCommand command;
    if (query.remove) {
        command.set_remove(store.id);
    } else {
        command.mutable_update()->set_id(store.id);
        command.mutable_update()->set_max_bytes(query.max_bytes);
        store.max_bytes = query.max_bytes;
    }
    catalog_.change(command, query.sender, asked->deadline_ns,
                    [this, asked, store](const Asked<Write>& write) mutable {
                        asked->error = write.error;
                        asked->served.index = write.served.index;
                        asked->answer =
                            refusal_of(write.answer.output, store.name)
                                .value_or(StoreOutcome{.store = status_of(stores_, store)});
                        answer(asked, write.failure);
                    });
}

}  // namespace cairn::server
