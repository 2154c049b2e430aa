// A node without Raft, threads or a disk: the real state machine, and made-up answers about the
// cluster.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "fsm/state_machine.h"
#include "server/store/backend.h"

namespace cairn::server {

class MachineNode : public Backend {
 public:
    // Entry 1 raises the cluster version to the newest, so the first write has index 2.
    MachineNode();

    // Carries the request out at once. Its answer waits for deliver().
    void submit(AnyRequest request) override;
    void set_listener(fsm::StoreId /*store*/, EventListener* /*listener*/) override {}
    const NodeView& view() const override { return node_view; }
    // False if no answer was waiting.
    bool deliver();
    void show_tokens(const fsm::SharedTokens& tokens) {
        node_view.tokens.set_single_store(tokens, unowned<StoreView>(node_view));
    }

    // Throws unless the last request was of this type.
    template <class Query>
    const Asked<Query>& asked() const {
        return *std::get<AskedPointer<Query>>(last.value());
    }
    const StreamOpen& opened() const {
        return *std::get<std::shared_ptr<StreamOpen>>(last.value());
    }

    std::optional<AnyRequest> last;
    NodeView node_view;
    fsm::StateMachine machine;
    std::vector<fsm::Event> events;
    std::int64_t now_ns = 1'000'000'000;
    std::int64_t utc_offset_ns = 0;
    Failure failure = Failure::none;  // what it answers instead of carrying out
    std::string error;                // for that failure
    ClusterStatus cluster;
    bool has_lease = true;
    bool has_history = true;  // for lists of the past
    bool changes_members = true;
    Download download;

 private:
    template <class Query>
    void take(const AskedPointer<Query>& request);
    void take(const std::shared_ptr<StreamOpen>& open);
    void take(const EndWait& /*end*/) {}  // long polls never wait here

    void take(const EndStreams& /*end*/) {}
    void carry_out(Asked<Write>& write);
    void carry_out(Asked<Get>& get) const;
    void carry_out(Asked<List>& list) const;
    void carry_out(Asked<ListVersions>& list) const;
    void carry_out(Asked<GetUsage>& usage) const;
    void carry_out(Asked<ReadRanges>& ranges) const;
    void carry_out(Asked<GetStatus>& get) const { get.answer = cluster; }
    void carry_out(Asked<ChangeMember>& change) const {
        change.answer = {changes_members, cluster};
    }
    void carry_out(Asked<TakeSnapshot>& take) const { take.answer.index = machine.applied_index(); }
    void carry_out(Asked<CreateBackup>& create) const;
    static void carry_out(Asked<ConfirmTokens>& /*confirm*/) {}
    static void carry_out(Asked<GetLease>& /*get*/) {}
    static void carry_out(Asked<ListLeases>& /*list*/) {}
    static void carry_out(Asked<ListWaiters>& /*list*/) {}
    static void carry_out(Asked<GetOutcome>& /*get*/) {}
    static void carry_out(Asked<ListChanges>& /*list*/) {}
    static void carry_out(Asked<ReadHistory>& /*read*/) {}
    static void carry_out(Asked<FinishUpgrade>& /*asked*/) {}
    static void carry_out(Asked<ListStores>& /*asked*/) {}
    static void carry_out(Asked<CreateStore>& /*asked*/) {}
    static void carry_out(Asked<GetStore>& /*asked*/) {}
    static void carry_out(Asked<ChangeStore>& /*asked*/) {}
    static void carry_out(Asked<UploadPiece>& /*asked*/) {}
    static void carry_out(Asked<GetMetrics>& get);
    static void carry_out(Asked<TransferLeadership>& transfer);
    static void carry_out(Asked<ReadPiece>& read);

    std::vector<std::shared_ptr<Request>> answered_;
};

}  // namespace cairn::server
