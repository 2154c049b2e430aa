#pragma once

#include <clang/Basic/SourceManager.h>
#include <llvm/ADT/Twine.h>
#include <llvm/Support/raw_ostream.h>

namespace cairn::lint {

// Prints a problem in clang-tidy's format.
inline void report(const clang::SourceManager& sources, clang::SourceLocation location,
                   const llvm::Twine& text, llvm::StringRef check) {
    const clang::PresumedLoc at = sources.getPresumedLoc(location);
    llvm::outs() << at.getFilename() << ':' << at.getLine() << ':' << at.getColumn()
                 << ": error: " << text << " [" << check << "]\n";
}

}  // namespace cairn::lint
