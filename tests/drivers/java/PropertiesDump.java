import java.io.FileInputStream;
import java.nio.charset.StandardCharsets;
import java.util.HexFormat;
import java.util.PropertyResourceBundle;

/** Prints a line for each file: its properties as KEY:VALUE in hexadecimal UTF-8, or "refused". A bundle is read by
 *  java.util.Properties, as UTF-8 or else as ISO 8859-1. */
public class PropertiesDump {
    static String hex(String text) {
        return HexFormat.of().formatHex(text.getBytes(StandardCharsets.UTF_8));
    }

    public static void main(String[] files) throws Exception {
        for (String file : files) {
            try (FileInputStream in = new FileInputStream(file)) {
                PropertyResourceBundle bundle = new PropertyResourceBundle(in);
                for (String key : bundle.keySet()) {
                    System.out.print(hex(key) + ":" + hex(bundle.getString(key)) + " ");
                }
                System.out.println();
            } catch (IllegalArgumentException e) {
                System.out.println("refused");
            }
        }
    }
}
