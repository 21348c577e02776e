import java.util.Scanner;

/** The protocol of jvm.Client: each line of stdin is a command, and its response is "ok JSON" or "error TEXT". */
interface Commands {
    /** Returns null, a number or a list of numbers. */
    Object run(String[] words) throws Exception;

    default void serve() {
        for (var in = new Scanner(System.in); in.hasNextLine();) {
            try {
                System.out.println("ok " + run(in.nextLine().split(" ")));
            } catch (Exception e) {
                e.printStackTrace();
                System.out.println("error " + e.toString().replaceAll("\\R", " "));
            }
        }
        System.exit(0);
    }
}
