// Which file includes which, in a unit that joins many sources with #line directives.
#pragma once

#include <clang/Basic/FileManager.h>
#include <clang/Basic/SourceManager.h>
#include <llvm/ADT/DenseMap.h>
#include <llvm/ADT/DenseSet.h>
#include <llvm/ADT/SmallVector.h>

namespace cairn::lint {

// Null for what the compiler or its command line defines.
using File = const clang::FileEntry*;

class IncludeGraph {
 public:
    explicit IncludeGraph(const clang::SourceManager& sources) : sources_(sources) {}

    // What a macro expands to is in the file that uses the macro.
    File file_of(clang::SourceLocation location) const {
        if (location.isInvalid()) {
            return nullptr;
        }
        const clang::FileID id = sources_.getFileID(sources_.getExpansionLoc(location));
        if (id != sources_.getMainFileID()) {
            return sources_.getFileEntryForID(id);
        }
        return file_named(sources_.getPresumedLoc(location).getFilename());
    }

    File file_named(llvm::StringRef path) const {
        const auto found = sources_.getFileManager().getOptionalFileRef(path);
        return found ? &found->getFileEntry() : nullptr;
    }

    void add(File includer, File included) { includes_[includer].push_back(included); }

    // Whether `user` is that file or includes it, however deep. Call it after the last add().
    bool sees(File user, File file) {
        auto& seen = closures_[user];
        if (seen.empty()) {
            collect(user, seen);
        }
        return file == nullptr || seen.contains(file);
    }

 private:
    void collect(File file, llvm::DenseSet<File>& seen) {
        if (seen.insert(file).second) {
            for (File included : includes_.lookup(file)) {
                collect(included, seen);
            }
        }
    }

    const clang::SourceManager& sources_;
    llvm::DenseMap<File, llvm::SmallVector<File, 0>> includes_;
    llvm::DenseMap<File, llvm::DenseSet<File>> closures_;
};

}  // namespace cairn::lint
