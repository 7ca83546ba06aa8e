package observe

import "slices"

// maxListReads is how often the lists of one process may be read before a scan of the machine is tried.
const maxListReads = 32

// ListDescendants lists the pids below a process, parents first, with zombies and hidden ones. It leaves
// out those in except, with all below them. It misses none that lives throughout the call.
//
// Its cost depends only on the descendants. It reads every process of the machine only if the kernel has
// no lists of children, /proc hides a descendant, or the children of one change faster than they are read.
func ListDescendants(root int, except []int) []int {
	if hasChildLists() {
		if pids, isComplete := followChildLists(root, except, readChildLists); isComplete {
			return pids
		}
	}
	return scanDescendants(root, except)
}

// followChildLists is ListDescendants without the scan.
func followChildLists(root int, except []int, read func(pid int) (childLists, error)) (pids []int, isComplete bool) {
	w := treeWalk{read: read, except: except, children: map[int][]int{}, seen: map[int]bool{root: true}}
	if !w.collectBelow(root) {
		return nil, false
	}
	tree := walkTrees([]int{root}, func(parent int) []int { return w.children[parent] })
	return tree[1:], true
}

// treeWalk collects descendants from the lists of children.
type treeWalk struct {
	read     func(pid int) (childLists, error)
	except   []int
	children map[int][]int // by the parent under which they were first seen
	seen     map[int]bool
}

// collectBelow adds everything below a process, and reports whether that is complete.
//
// One reading can miss a process in three ways. Each of them makes the next reading differ, so it
// reads until two in a row are equal:
//
//   - The kernel skips a child if one that it has already listed is reaped (proc_tid_children(5)).
//   - A thread ends, and its children move to a thread whose list was already read.
//   - A descendant ends, and its children move up to this process. So the last reading follows the visits.
func (w *treeWalk) collectBelow(parent int) (isComplete bool) {
	var last childLists
	for range maxListReads {
		lists, err := w.read(parent)
		if err != nil {
			return probePID(parent) == Gone
		}
		if slices.Equal(lists.threads, last.threads) && slices.Equal(lists.children, last.children) {
			return true
		}
		last = lists
		for _, child := range lists.children {
			if w.seen[child] || slices.Contains(w.except, child) {
				continue
			}
			w.seen[child] = true
			w.children[parent] = append(w.children[parent], child)
			if !w.collectBelow(child) {
				return false
			}
		}
	}
	return false
}

// scanDescendants reads every process of the machine, so it misses none that keeps its parent meanwhile.
func scanDescendants(root int, except []int) []int {
	byParent, _ := scanChildren() // the lists below still work
	tree := walkTrees([]int{root}, func(parent int) []int {
		children := byParent[parent]
		if hasChildLists() {
			listed, _ := ChildPIDs(parent) // it may have ended, or be hidden itself
			children = append(children, listed...)
		}
		slices.Sort(children)
		return slices.DeleteFunc(children, func(child int) bool { return slices.Contains(except, child) })
	})
	return tree[1:]
}
